"""Reads a cluster's prepayments, and builds the calls that pay them out."""

from collections.abc import Sequence
from typing import Final

from rackstream.chain.abi import record_of
from rackstream.chain.contracts.base import ZERO_ADDRESS, At, Contract
from rackstream.chain.deployments import PREPAYMENTS
from rackstream.chain.plan import Step
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import ContractReverted, UndecodableAnswer
from rackstream.domain.formatting import counted
from rackstream.domain.revenue.prepayments import Prepaid, Prepayment
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.terms import grave_risk
from rackstream.domain.types import Epoch

BATCH: Final = 50
"""The number of prepayments that one transaction releases."""

BLOCKED_WARNING: Final = grave_risk(
    "the stablecoin's issuer has blocked the contract that holds prepayments. Prepaid"
    " revenue stays there until the block is lifted."
)

_PAGE: Final = 200


class Prepayments(Contract):
    """Client for the contract that holds prepaid revenue (IPrepayments.sol)."""

    ABI = PREPAYMENTS

    async def of_cluster(self, cluster_id: int, *, block: At = "latest") -> list[Prepayment]:
        """Read all of a cluster's prepayments, oldest first."""
        found: list[Prepayment] = []
        while True:
            page = await self.read("prepayments", cluster_id, len(found), _PAGE, block=block)
            for stored in page:
                refund_to = None if stored.refundTo == ZERO_ADDRESS else stored.refundTo
                number = len(found) + 1
                found.append(record_of(Prepayment, stored, number=number, refund_to=refund_to))
            if len(page) < _PAGE:
                return found


async def read_prepaid(platform: Platform, cluster_id: int, block: Block | None = None) -> Prepaid:
    """Read a cluster's prepayments at `block`, or as the next block will see them. There are none
    on a platform without the contract."""
    contract = platform.find(Prepayments)
    at = block.number if block else "latest"
    prepayments = await contract.of_cluster(cluster_id, block=at) if contract else []
    if not prepayments:
        return Prepaid()
    _, last_epoch = await platform.registry.epoch_range(cluster_id, block=at)
    now = block.time if block else await platform.now()
    return Prepaid(prepayments, now, epoch_end(Epoch(last_epoch)) if last_epoch else None)


async def is_blocked(platform: Platform, prepaid: Prepaid, block: At = "latest") -> bool:
    """Whether releases are due, but would fail because the stablecoin blacklists the contract."""
    if not prepaid.due:
        return False
    address = platform.get(Prepayments).address
    try:
        return await platform.stablecoin.is_blacklisted(address, block=block)
    except ContractReverted, UndecodableAnswer:
        # Not every stablecoin has a blacklist.
        return False


def release_steps(platform: Platform, cluster_id: int, due: Sequence[Prepayment]) -> list[Step]:
    """Build the transactions that release these prepayments, in their order."""
    steps = []
    for start in range(0, len(due), BATCH):
        numbers = [prepayment.number for prepayment in due[start : start + BATCH]]
        text = f"Release what cluster {cluster_id} has earned of"
        text += f" {counted(len(numbers), 'prepayment')}."
        steps.append(platform.get(Prepayments).step("release", cluster_id, numbers, text=text))
    return steps
