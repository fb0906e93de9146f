"""How the search for stuck payments goes on after a failure."""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any

import pytest

from rackstream.audit.stuck_payments import StuckPaymentFinder
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.chain.platform import Platform
from rackstream.chain.views import Log
from rackstream.errors import ChainTimeout
from rackstream.types import LOCAL_CHAIN_ID, Address

RECORD = ContractRecord(Address("0x" + "c0" * 20), 10, "0x", {}, "0x", "0x")
DEPLOYMENT = Deployment(
    LOCAL_CHAIN_ID, RECORD.address, {"X402Settler": RECORD, "InferencePayments": RECORD}
)


class Failing(ChainClient):
    """A chain without events. Requests for block 30,000 fail for now."""

    is_failing = True

    def __init__(self) -> None:
        super().__init__("http://node.invalid", chain_id=LOCAL_CHAIN_ID)
        self.asked: list[int] = []

    async def past_logs(self, **wanted: Any) -> AsyncIterator[Log]:
        if self.is_failing and wanted["to_block"] >= 30_000:
            raise ChainTimeout("eth_getLogs", 10)
        self.asked.append(wanted["from_block"])
        for log in ():
            yield log


async def test_follow__failed_late__repeats_few_blocks():
    """Requests fail from block 30,000 on."""
    client = Failing()
    finder = StuckPaymentFinder(Platform(client, DEPLOYMENT))
    with pytest.raises(ChainTimeout):
        await finder.follow(31_000)

    client.is_failing = False
    client.asked.clear()
    await finder.follow(31_000)
    assert client.asked[0] > 27_000
