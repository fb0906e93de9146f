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


class FailingNode(ChainClient):
    """A chain without events."""

    def __init__(self, fails_from_block: int | None) -> None:
        super().__init__("http://node.invalid", chain_id=LOCAL_CHAIN_ID)
        self.fails_from_block = fails_from_block
        self.requested_from_blocks: list[int] = []

    async def past_logs(self, **wanted: Any) -> AsyncIterator[Log]:
        if self.fails_from_block and wanted["to_block"] >= self.fails_from_block:
            raise ChainTimeout("eth_getLogs", 10)
        self.requested_from_blocks.append(wanted["from_block"])
        for log in ():
            yield log


async def test_follow__after_a_failure__resumes_shortly_before_it():
    client = FailingNode(fails_from_block=30_000)
    finder = StuckPaymentFinder(Platform(client, DEPLOYMENT))
    with pytest.raises(ChainTimeout):
        await finder.follow(to_block=31_000)

    client.fails_from_block = None
    client.requested_from_blocks.clear()
    await finder.follow(to_block=31_000)
    assert client.requested_from_blocks[0] > 27_000
