"""When a batch is formed, on a chain where gas costs money."""

import asyncio
from dataclasses import dataclass, field
from types import SimpleNamespace
from typing import Any

import pytest

from rackstream.base.store.voucher_collections import Due, Leaf
from rackstream.domain.errors import ChainUnavailable
from rackstream.domain.payments.work import Work
from rackstream.domain.types import Address, ClusterId, Digest, Signature
from rackstream.kit.service.transactions.gas_cost import GasCost
from rackstream.sell.gateway.billing.minimum_amounts import MinimumAmounts
from rackstream.sell.gateway.metrics import Metrics
from rackstream.sell.gateway.vouchers import collector
from rackstream.sell.gateway.vouchers.collector import Collector

GATEWAY, KEY, REVOKED = (Address("0x" + digit * 40) for digit in "912")
NOW = 1_800_000_000
DOLLAR = 10**6


class BatchFormed(Exception):
    """A batch was formed, with this many vouchers."""


@dataclass
class Records:
    """The gateway's database, its accounts and the chain: who owes what, and who can pay."""

    owed: dict[Address, int]
    uncollectable: set[Address] = field(default_factory=set)
    at_risk: set[Address] = field(default_factory=set)
    failures: int = 0

    # -- database

    async def open(self) -> None:
        return None

    async def due(self, _: int) -> tuple[list[Due], list[Leaf]]:
        signature = Signature(bytes([1]) * 64 + bytes([27]))
        return [
            Due(payer, KEY, Work(ClusterId(1)), usd6, usd6, usd6, signature)
            for payer, usd6 in self.owed.items()
        ], [Leaf(bytes(16), payer, KEY, Digest(bytes(32)), NOW) for payer in self.owed]

    # -- accounts

    def max_owed_usd6(self, _: int, excluding: set[tuple[Address, Address]]) -> int:
        return max((usd6 for one, usd6 in self.owed.items() if (one, KEY) not in excluding))

    # -- chain

    address = GATEWAY

    def pace(self, seconds: float) -> float:
        return seconds

    async def collectable_usd6(self, payer: Address, *_: object) -> int:
        return 0 if payer in self.uncollectable else 10**12

    async def channel(self, payer: Address, *_: object) -> Any:
        if self.failures:
            self.failures -= 1
            raise ChainUnavailable("http://node", "no answer")
        return SimpleNamespace(collected_usd6=0, is_at_risk=lambda _: payer in self.at_risk)

    def encode_collect(self, vouchers: bytes, *_: object) -> bytes:
        return vouchers

    async def call(self, *_: object, **__: object) -> None:
        raise BatchFormed


def collector_of(records: Records, *, interval_seconds: float = 3_600) -> Collector:
    """A collector on a chain where 200,000 gas cost a dollar."""

    async def nothing() -> None:
        pass

    gas_cost = GasCost(None, 5_000)  # type: ignore[arg-type]
    gas_cost._wei_per_gas = 10**9
    parts: Any = {
        "client": records, "payments": records, "accounts": records, "store": records,
        "sender": SimpleNamespace(record_outcomes=nothing),
        "clock": SimpleNamespace(now=lambda: NOW),
        "metrics": Metrics(),
    }  # fmt: skip
    return Collector(
        **parts,
        gateway=GATEWAY,
        confirmations=0,
        interval_seconds=interval_seconds,
        longest_wait_seconds=86_400,
        minimum_amounts=MinimumAmounts(gas_cost, None, None),
        credit_usd6=10 * DOLLAR,
    )


def equal_debts(number: int, usd6: int) -> dict[Address, int]:
    return {Address(f"0x{payer:040x}"): usd6 for payer in range(1, number + 1)}


async def forms_a_batch(records: Records) -> bool:
    try:
        await collector_of(records).step()
    except BatchFormed:
        return True
    return False


async def test_step__only_large_debt_is_not_collectable__forms_no_batch():
    """A debt of $6 triggers a batch, but 50 cents are not worth the gas."""
    owed = equal_debts(number=1, usd6=DOLLAR // 2) | {REVOKED: 6 * DOLLAR}
    assert not await forms_a_batch(Records(owed, uncollectable={REVOKED}))
    assert await forms_a_batch(Records(owed))


async def test_step__check_of_risks_fails__still_collects():
    assert await forms_a_batch(Records(equal_debts(number=1, usd6=6 * DOLLAR), failures=1))


@pytest.mark.parametrize(
    ("number", "usd6", "expected"),
    [
        # 20 times the gas: $168.30 for a hundred vouchers, $24.30 for ten.
        (100, 1_682_000, False),
        (100, 1_684_000, True),
        (10, 2_429_000, False),
        (10, 2_431_000, True),
        # Each costs eight cents.
        (10_000, 79_000, False),
    ],
)
async def test_step__many_vouchers__forms_a_batch_only_if_they_are_worth_its_gas(
    number, usd6, expected
):
    assert await forms_a_batch(Records(equal_debts(number, usd6))) == expected


async def test_run__key_expires_within_the_interval__is_collected_before(monkeypatch):
    """`Records` raises BatchFormed as soon as the collector tries to collect."""
    monkeypatch.setattr(collector, "_RISK_CHECK_SECONDS", 0.05)
    monkeypatch.setattr(collector, "_POLL_SECONDS", 0.01)
    monkeypatch.setattr(collector, "PAUSE_SECONDS", 0.01)
    records = Records(equal_debts(number=1, usd6=DOLLAR))
    running = asyncio.ensure_future(collector_of(records).run())
    await asyncio.sleep(0.02)
    assert not running.done()

    # The key is about to expire. The first read of its channel fails, and must be retried.
    records.at_risk = set(records.owed)
    records.failures = 1
    with pytest.raises(BatchFormed):
        await asyncio.wait_for(running, 60)
