"""The JSON models of a cluster's returns."""

from collections.abc import Sequence

from pydantic import Field

from rackstream.base.schemas import Account, AnswerBlock, BigInteger, Model, Row, SignedInteger
from rackstream.chain.views import Block
from rackstream.invest.portfolios.returns.investment import Investment, InvestorRole


class InvestorReturn(Row):
    """One account's result as a holder or as a lender."""

    owner: Account
    role: InvestorRole
    invested_usd6: BigInteger | None = Field(
        description="The amount that the account invested, less refunds that were paid, in 10⁻⁶"
        " dollars. Null if the cost is unknown."
    )
    received_usd6: BigInteger = Field(
        description="Income, repayments, sales and proceeds, claimed or not, and unclaimed refunds,"
        " in 10⁻⁶ dollars."
    )
    value_usd6: BigInteger = Field(
        description="The value of what is still held or due, in 10⁻⁶ dollars."
    )
    value_basis: str = Field(description="How `valueUsd6` was determined.")
    irr_bps: int | None = Field(
        description="The annual internal rate of return, including the value still held, in basis"
        " points. Null if it cannot be computed; `note` says why."
    )
    note: str | None = Field(
        description="Why the return (`irrBps`) could not be computed, if it is null."
    )
    is_in_default: bool = Field(
        description="Whether the cluster is in default on a loan. The value and the return then"
        " depend on what its hardware sells for."
    )
    lost_usd6: BigInteger = Field(
        description="The capital lost when the cluster retired: the amount invested or lent that"
        " was not paid back, in 10⁻⁶ dollars. Earlier income is not deducted."
    )


class InvestorFlow(Row):
    """A payment, one day's income, or a transfer at its day's value."""

    owner: Account
    role: InvestorRole
    time: int = Field(description="The time of the cash flow, in Unix seconds.")
    amount_usd6: SignedInteger = Field(
        description="The amount of the cash flow, in 10⁻⁶ dollars. Negative if the owner paid it."
    )
    is_transfer: bool = Field(
        description="Whether this is a transfer of shares without payment. The amount is then"
        " their value on that day."
    )


class ReturnsAnswer(Model):
    """The returns of a cluster's holders and lenders, and their cash flows."""

    block: AnswerBlock
    cluster_id: int
    rows: list[InvestorReturn]
    flows: list[InvestorFlow] = Field(
        description="The investors' cash flows, oldest first. They exclude the value of what is"
        " still held."
    )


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
