"""Signs and sends what `rackstream.features.trades.plans` plans."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from typing import TypeVar

from ape.api import AccountAPI

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.plan import Plan
from rackstream.deployment.network import query_chain
from rackstream.deployment.record import Record
from rackstream.features.trades.plans import OfferDraft, TradePlanner
from rackstream.operations.trading.signing import send_plan
from rackstream.types import Address

_Result = TypeVar("_Result")


class Trader:
    """An account on the market for shares. Planning sends nothing, and raises TradeRefused."""

    def __init__(self, record: Record, account: AccountAPI) -> None:
        self._deployment = record.deployment
        self._account = account
        self.address = Address(str(account.address))

    def plan_post(self, draft: OfferDraft) -> Plan:
        return self._ask(lambda planner: planner.post(self.address, draft))

    def plan_take(self, offer_id: str, units: int | None = None) -> Plan:
        return self._ask(lambda planner: planner.take(self.address, offer_id, units))

    def plan_cancel(self, offer_id: str) -> Plan:
        return self._ask(lambda planner: planner.cancel(self.address, offer_id))

    def send(self, plan: Plan) -> DecodedEvent:
        """Send a plan's transactions; returns the market's event."""
        logs = send_plan(plan, self._account, self._deployment)

        async def event(planner: TradePlanner) -> DecodedEvent:
            return planner.market.decode_logs(logs)[0]

        return self._ask(event)

    def _ask(self, question: Callable[[TradePlanner], Awaitable[_Result]]) -> _Result:
        deployment = self._deployment
        return query_chain(
            deployment.chain_id,
            lambda client: question(TradePlanner(client, deployment)),
            origin=deployment.origin,
        )
