"""Forecasts for how many days an account can pay for its service's transactions.

1. The daily cost is that of the last 24 hours, or the last week's daily average if that is higher.
2. If the six days before the last 24 hours had no transactions, the history is too short. The daily
   cost is then at least the service's own estimate, its `PlannedDay`.
3. Current prices apply, both to gas and to the data that OP Stack chains publish on L1. The gas
   price is capped at the service's fee limit, and the daily cost at the service's daily budget.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from hashlib import shake_128
from math import inf
from typing import Final

import structlog

from rackstream.base.clock import Clock
from rackstream.base.store.transactions import GasUse, TransactionStore
from rackstream.chain.client import ChainClient
from rackstream.domain.errors import ChainError, Unavailable
from rackstream.domain.formatting import coins
from rackstream.domain.types import DAY_MS, Address
from rackstream.kit.service.metrics import SendingMetrics
from rackstream.kit.service.transactions.gas_cost import gas_price

_log = structlog.get_logger(__name__)

LOW_DAYS: Final = 3
"""A balance that lasts fewer days than this is low. The alert rules use the same limit."""

_REFILL_DAYS: Final = 30

_WEEK_DAYS: Final = 7

_EMPTY_DAYS: Final = 1 / 8
"""A service reports that it is not ready if its balance lasts fewer days than this. The limit is
above zero, because a node demands a higher balance than a transaction will actually cost."""

_FORECAST_SECONDS: Final = 600.0
_BALANCE_SECONDS: Final = 120.0
_EMPTY_SECONDS: Final = 5.0

_SIGNATURE_BYTES: Final = 67
"""The size of a signature in RLP. The L1 fee query takes a transaction without these bytes."""


@dataclass(frozen=True, slots=True)
class PlannedDay:
    """A service's expected transactions in a day. `text` describes them, as in "24 reports"."""

    text: str
    uses: Sequence[GasUse]


def planned(transactions: int, gas_each: int, bytes_each: int) -> GasUse:
    """Estimate the gas use of a number of similar transactions. Their calldata is assumed to be
    incompressible, which is the worst case for L1 fees."""
    return GasUse(transactions, transactions * gas_each, shake_128(b"").digest(bytes_each))


@dataclass(frozen=True, slots=True)
class Forecast:
    """An account's balance and its estimated daily gas cost. `basis` names the estimate's
    source."""

    account: Address
    balance_wei: int
    day_wei: int
    basis: str

    @property
    def days(self) -> float:
        return self.balance_wei / self.day_wei if self.day_wei else inf

    @property
    def is_low(self) -> bool:
        return self.days < LOW_DAYS

    def __str__(self) -> str:
        text = (
            f"{coins(self.balance_wei)} ETH; the next day costs about {coins(self.day_wei)}"
            f" ({self.basis})"
        )
        if self.day_wei == 0:
            return text
        text += f", so it lasts for {self.days:,.1f} days"
        if not self.is_low:
            return text
        missing = _REFILL_DAYS * self.day_wei - self.balance_wei
        return f"{text}. Send {coins(missing)} to {self.account} for {_REFILL_DAYS} days"


@dataclass(kw_only=True, eq=False, repr=False)
class BalanceForecaster:
    """Forecasts how long an account's balance will pay for gas.

    `transactions` stores the transactions sent so far; None if they are not known.
    """

    client: ChainClient
    account: Address
    transactions: TransactionStore | None
    plan: Callable[[], Awaitable[PlannedDay]]
    max_fee_per_gas: int
    day_limit_wei: int | None = None

    def __post_init__(self) -> None:
        self.failure: str | None = None
        """The error that `watch_balance` sets while the account cannot pay for transactions."""
        self.is_doubted = asyncio.Event()
        """Set this event to have the balance read immediately."""

    async def forecast(self, now_ms: int) -> Forecast:
        """Forecast the next day's cost from history and prices. Raises Unavailable or
        ChainError."""
        price = min(await gas_price(self.client), self.max_fee_per_gas)
        day = await self._used_since(now_ms - DAY_MS)
        week = await self._used_since(now_ms - _WEEK_DAYS * DAY_MS)
        day_wei = max(await self._cost(day, price), await self._cost(week, price) // _WEEK_DAYS)
        basis = "as lately"
        if _count(day) == _count(week):
            plan = await self.plan()
            planned_wei = await self._cost(plan.uses, price)
            if planned_wei >= day_wei:
                day_wei = planned_wei
                basis = f"planned: {plan.text}"
        if self.day_limit_wei is not None and day_wei > self.day_limit_wei:
            day_wei = self.day_limit_wei
            basis = "the daily budget"
        return Forecast(self.account, await self.client.balance_of(self.account), day_wei, basis)

    async def _used_since(self, at_ms: int) -> Sequence[GasUse]:
        return () if self.transactions is None else await self.transactions.gas_used_since(at_ms)

    async def _cost(self, uses: Iterable[GasUse], price: int) -> int:
        total = 0
        for use in uses:
            data = await self.client.l1_fee(use.example[:-_SIGNATURE_BYTES])
            total += use.gas * price + use.transactions * data
        return total


def _count(uses: Iterable[GasUse]) -> int:
    return sum(use.transactions for use in uses)


async def watch_balance(
    forecaster: BalanceForecaster, clock: Clock, metrics: SendingMetrics
) -> None:
    """Monitor the account's balance until cancelled. Export how long it lasts, warn if it is low,
    and set `forecaster.failure` if it is nearly empty."""
    was_low = False
    forecast = None
    renew_at = 0.0
    client = forecaster.client
    loop = asyncio.get_running_loop()
    while True:
        try:
            if forecast is None or loop.time() >= renew_at:
                forecast = await forecaster.forecast(clock.now_ms())
                renew_at = loop.time() + _FORECAST_SECONDS
            else:
                forecast = replace(forecast, balance_wei=await client.balance_of(forecast.account))
        except (Unavailable, ChainError) as error:
            _log.debug("balance not read", reason=error.message)
        else:
            metrics.balance_lasts(forecast.days)
            if forecast.is_low and not was_low:
                _log.warning("the account needs coins", balance=str(forecast))
            was_low = forecast.is_low
            is_empty = forecast.days < _EMPTY_DAYS or not forecast.balance_wei
            unpaid = f"{forecast.account} cannot pay for transactions: it has {forecast}"
            forecaster.failure = unpaid if is_empty else None
        is_fine = forecast is not None and forecaster.failure is None
        forecaster.is_doubted.clear()
        with suppress(TimeoutError):
            pause = client.pace(_EMPTY_SECONDS, _BALANCE_SECONDS if is_fine else _EMPTY_SECONDS)
            await asyncio.wait_for(forecaster.is_doubted.wait(), pause)
