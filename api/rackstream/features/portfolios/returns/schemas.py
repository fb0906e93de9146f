"""The JSON models of a cluster's returns."""

from __future__ import annotations

from collections.abc import Sequence

from pydantic import Field

from rackstream.chain.views import Block
from rackstream.features.portfolios.returns.investment import Investment, InvestorRole
from rackstream.schemas import Account, AnswerBlock, BigInteger, Model, Row, SignedInteger


class InvestorReturn(Row):
    """One account's result as a holder or as a lender."""

    owner: Account
    role: InvestorRole
    invested_usd6: BigInteger | None = Field(description="Null if the cost is unknown.")
    received_usd6: BigInteger = Field(
        description="Income, repayments, sales, refunds and proceeds, whether claimed or not."
    )
    value_usd6: BigInteger = Field(description="The value of what is still held or due.")
    value_basis: str = Field(description="How that value was found.")
    irr_bps: int | None = Field(
        description="The annual return of the flows, plus the value at the block's time."
    )
    note: str | None = Field(description="The reason why the return is null.")
    is_in_default: bool = Field(
        description="Whether the cluster is in default on a loan. The value and the return then"
        " depend on what its hardware sells for."
    )
    lost_usd6: BigInteger = Field(
        description="The principal, or the cost of the shares, that a retired cluster did not"
        " return. Income is not deducted."
    )


class InvestorFlow(Row):
    """A payment, one day's income, or a transfer at its day's value."""

    owner: Account
    role: InvestorRole
    time: int = Field(description="Unix seconds.")
    amount_usd6: SignedInteger = Field(description="Negative if the owner paid.")
    is_transfer: bool = Field(description="If true, no money moved.")


class ReturnsAnswer(Model):
    """The returns of a cluster's holders and lenders, and their cash flows."""

    block: AnswerBlock
    cluster_id: int
    rows: list[InvestorReturn]
    flows: list[InvestorFlow] = Field(description="Oldest first. They exclude the rows' values.")


def returns_answer(
    block: Block, cluster_id: int, investments: Sequence[Investment]
) -> ReturnsAnswer:
    flows = (
        InvestorFlow(
            owner=investment.owner,
            role=investment.role,
            time=time,
            amount_usd6=usd6,
            is_transfer=is_transfer,
        )
        for investment in investments
        for is_transfer in (False, True)
        for time, usd6 in (
            investment.ledger.transfer_flows if is_transfer else investment.ledger.payments
        )
    )
    return ReturnsAnswer(
        block=AnswerBlock.from_record(block),
        cluster_id=cluster_id,
        rows=[InvestorReturn.from_record(investment) for investment in investments],
        flows=sorted(flows, key=lambda flow: flow.time),
    )
