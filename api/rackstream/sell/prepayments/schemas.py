"""Defines the JSON models of prepaid revenue, for the REST API and for `--json`."""

from pydantic import Field

from rackstream.base.schemas import Account, AnswerBlock, BigInteger, Hash, Model, Row
from rackstream.chain.views import Block
from rackstream.domain.revenue.prepayments import Prepaid
from rackstream.kit.json_fields import UnixTime, Usd6Amount


class ListedPrepayment(Row):
    """Prepaid rent. `amountUsd6` is the sum of the released, due, unearned and refunded parts."""

    number: int
    payer: Account
    ref: Hash = Field(description="The payer's reference for this prepayment, as 32 bytes.")
    amount_usd6: Usd6Amount
    deposited_at: UnixTime
    starts_at: UnixTime
    ends_at: UnixTime
    refund_to: Account | None = Field(
        description="The address that is refunded the unearned rent if the cluster is sold. Null"
        " if the prepayment is not refundable."
    )
    released_usd6: BigInteger = Field(
        description="Prepaid rent that the cluster has already received, in 10⁻⁶ dollars."
    )
    due_usd6: BigInteger = Field(
        description="Prepaid rent that is earned but not yet released to the cluster, in 10⁻⁶"
        " dollars."
    )
    unearned_usd6: Usd6Amount
    refunded_usd6: Usd6Amount


class PrepaidTotals(Model):
    due_usd6: BigInteger = Field(
        description="Prepaid rent that is earned but not yet released to the cluster, in 10⁻⁶"
        " dollars."
    )
    unearned_usd6: BigInteger = Field(
        description="Prepaid rent that is not earned yet, and is held for future days or a refund,"
        " in 10⁻⁶ dollars."
    )
    refundable_usd6: BigInteger = Field(
        description="The unearned rent that would be refunded if the cluster were sold, in 10⁻⁶"
        " dollars."
    )
    ends_at: int | None = Field(
        description="When at least 99 % of the remaining prepaid rent will have been earned, in"
        " Unix seconds. Null if no prepayment is active."
    )


class PrepaymentsAnswer(PrepaidTotals):
    block: AnswerBlock
    cluster_id: int
    prepayments: list[ListedPrepayment] = Field(
        description="The cluster's prepayments, oldest first."
    )


def prepayments_answer(block: Block, cluster_id: int, prepaid: Prepaid) -> PrepaymentsAnswer:
    rows = [
        ListedPrepayment.from_record(
            held, due_usd6=prepaid.due_of(held), unearned_usd6=prepaid.unearned_of(held)
        )
        for held in prepaid.prepayments
    ]
    return PrepaymentsAnswer.from_record(
        prepaid, block=block, cluster_id=cluster_id, prepayments=rows
    )
