"""Defines the JSON models of prepaid revenue, for the REST API and for `--json`."""

from __future__ import annotations

from pydantic import Field

from rackstream.chain.views import Block
from rackstream.domain.revenue.prepayments import Prepaid
from rackstream.schemas import Account, AnswerBlock, BigInteger, Hash, Model, Row


class ListedPrepayment(Row):
    """`amountUsd6` is the sum of the released, due, unearned and refunded parts."""

    number: int
    payer: Account
    ref: Hash
    amount_usd6: BigInteger
    deposited_at: int
    starts_at: int
    ends_at: int
    refund_to: Account | None = Field(
        description="Null if the cluster keeps the rest after a sale."
    )
    released_usd6: BigInteger
    due_usd6: BigInteger = Field(description="Earned, but not released yet.")
    unearned_usd6: BigInteger
    refunded_usd6: BigInteger


class PrepaidTotals(Model):
    due_usd6: BigInteger = Field(description="Earned, but not released yet.")
    unearned_usd6: BigInteger = Field(description="Held for the future, or for a refund.")
    refundable_usd6: BigInteger = Field(description="The unearned part that a sale would refund.")
    ends_at: int | None = Field(
        description="When the prepayments with 99 % of the unearned money have ended."
    )


class PrepaymentsAnswer(PrepaidTotals):
    block: AnswerBlock
    cluster_id: int
    prepayments: list[ListedPrepayment] = Field(description="Oldest first.")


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
