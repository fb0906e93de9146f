"""How the search for stuck payments goes on after a failure."""

from collections.abc import AsyncIterator
from typing import Any

import pytest

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.chain.platform import Platform
from rackstream.chain.views import Log
from rackstream.domain.errors import ChainTimeout
from rackstream.domain.types import LOCAL_CHAIN_ID, Address
from rackstream.oracle.audit.stuck_payments import StuckPaymentFinder

RECORD = ContractRecord(Address("0x" + "c0" * 20), 10, "0x", {}, "0x", "0x")
DEPLOYMENT = Deployment(
    LOCAL_CHAIN_ID, RECORD.address, {"X402Settler": RECORD, "InferencePayments": RECORD}
)
EVENT = Log(
    address=RECORD.address,
    topics=(bytes(32),),
    data=b"",
    block_number=28_000,
    block_hash=bytes(32),
    tx_hash=bytes(32),
    index=0,
    removed=False,
)


class FailingNode(ChainClient):
    """A chain with one event."""

    def __init__(self, fails_from_block: int | None) -> None:
        super().__init__("http://node.invalid", chain_id=LOCAL_CHAIN_ID)
        self.fails_from_block = fails_from_block
        self.requested_from_blocks: list[int] = []

    async def past_logs(self, **wanted: Any) -> AsyncIterator[Log]:
        self.requested_from_blocks.append(wanted["from_block"])
        if wanted["from_block"] <= EVENT.block_number:
            yield EVENT
        if self.fails_from_block and wanted["to_block"] >= self.fails_from_block:
            raise ChainTimeout("eth_getLogs", 10)


async def test_follow__after_a_failure__resumes_after_the_last_event():
    client = FailingNode(fails_from_block=30_000)
    finder = StuckPaymentFinder(Platform(client, DEPLOYMENT))
    with pytest.raises(ChainTimeout):
        await finder.follow(to_block=31_000)

    client.fails_from_block = None
    client.requested_from_blocks.clear()
    await finder.follow(to_block=31_000)
    assert client.requested_from_blocks == [EVENT.block_number + 1]
