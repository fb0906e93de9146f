"""JSON models of holders, for the REST API and for `--json`."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import Field

from rackstream.chain.views import Block
from rackstream.schemas import Account, AnswerBlock, BigInteger, Model, answer_block
from rackstream.types import ClusterId

if TYPE_CHECKING:
    from rackstream.index.queries import HolderPage


class ShareUnits(Model):
    """A holder of a cluster's shares."""

    account: Account
    units: BigInteger = Field(description="In 10⁻⁶ share.")


class HoldersAnswer(Model):
    """A page of holders. All pages use the first one's block, so nobody is missed or repeated."""

    block: AnswerBlock
    cluster_id: int
    total: int = Field(description="Number of holders now.")
    next: str | None = Field(description="`after` of the next page; null on the last one.")
    holders: list[ShareUnits] = Field(description="Largest first.")


def holders_answer(block: Block, cluster_id: ClusterId, page: HolderPage) -> HoldersAnswer:
    return HoldersAnswer(
        block=answer_block(block),
        cluster_id=cluster_id,
        total=page.count,
        next=None if page.next is None else str(page.next),
        holders=[
            ShareUnits(account=holder.account, units=str(holder.balance)) for holder in page.holders
        ],
    )
