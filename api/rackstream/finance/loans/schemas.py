"""Defines the JSON models of loans and consents, for the REST API and for `--json`."""

from collections.abc import Mapping, Sequence
from typing import Final, Literal

from pydantic import Field

from rackstream.base.schemas import Account, AnswerBlock, BigInteger, Hash, Model, Row
from rackstream.chain.views import Block
from rackstream.domain.types import Address, ClusterId
from rackstream.finance.loans.messages.calls import describe_pending
from rackstream.finance.loans.messages.loans import LoanPage, loan_warnings
from rackstream.finance.loans.reader.loans import LoansReading
from rackstream.finance.offerings.contract import Office
from rackstream.finance.offerings.reader.pending_calls import PendingCall
from rackstream.finance.offerings.schemas import OfferingTerm
from rackstream.kit.json_fields import UnixTime, Usd6Amount

OfficeName = Literal["sponsor", "trustee", "leadAgent", "holders"]


_OFFICES: Final[dict[Office, OfficeName]] = {
    Office.SPONSOR: "sponsor",
    Office.TRUSTEE: "trustee",
    Office.LEAD_AGENT: "leadAgent",
    Office.HOLDERS: "holders",
}


class DueInstalment(Row):
    """One payment of the loan's schedule. Payments are 30 days apart."""

    due_at: UnixTime
    amount_usd6: BigInteger = Field(
        description="The payment due, interest and principal together, in 10⁻⁶ dollars."
    )
    left_usd6: BigInteger = Field(
        description="The principal still owed after this payment, in 10⁻⁶ dollars."
    )


class ClusterLoan(Row):
    loan: Account = Field(description="The address of the loan's `Facility` contract.")
    name: str
    is_open: bool = Field(
        description="Whether the loan's terms have been set. Until then, its amounts and times are"
        " 0."
    )
    principal_usd6: BigInteger = Field(
        description="The maximum amount of the loan, in 10⁻⁶ dollars."
    )
    rate_bps: int = Field(description="The annual rate of simple interest, in basis points.")
    lend_until: int = Field(description="The deadline for lending, in Unix seconds.")
    starts_at: int = Field(description="When repayment begins, in Unix seconds.")
    grace_seconds: int = Field(
        description="How late a payment may be before the loan is in default, in seconds."
    )
    lent_usd6: Usd6Amount
    debt_usd6: BigInteger = Field(description="Principal and interest owed now, in 10⁻⁶ dollars.")
    paid_usd6: BigInteger = Field(description="Total paid to lenders so far, in 10⁻⁶ dollars.")
    lendable_usd6: BigInteger = Field(
        description="The amount that can be lent now, in 10⁻⁶ dollars."
    )
    late_seconds: int = Field(description="Seconds by which payments are behind schedule.")
    is_in_default: bool
    is_swept: bool = Field(
        description="Whether a cash sweep is on: all available income goes to repay this loan."
    )
    schedule: list[DueInstalment] = Field(
        description="The loan's scheduled payments. Empty until somebody has lent."
    )
    agent: Account = Field(description="The account that acts for the lenders.")
    agent_stake_usd6: BigInteger = Field(
        description="The agent's own stake in the loan: the amount owed to it as a lender, in 10⁻⁶"
        " dollars."
    )
    warnings: list[str] = Field(
        description="Warnings for this loan's lenders, such as the known risks of old contracts."
    )


class ListedLoan(ClusterLoan):
    cluster_id: int
    rank: int = Field(
        description="The loan's place in the order of repayment. 1 is the most senior."
    )


class DebtCoverage(Model):
    """The debt service coverage ratio: income after running cost, divided by the payments due."""

    since: UnixTime
    until: UnixTime
    earned_usd6: BigInteger = Field(
        description="Income in this period, after running cost, in 10⁻⁶ dollars."
    )
    due_usd6: BigInteger = Field(
        description="The payments due to lenders in this period, in 10⁻⁶ dollars."
    )
    ratio_bps: int | None = Field(
        description="Income after running cost divided by the payments due, in basis points,"
        " rounded down. Null if nothing was due."
    )


class OfficeConsent(Row):
    office: OfficeName = Field(description="The role of the party that agreed or objected.")
    account: Account
    agreed: bool = Field(
        description="True if the party agreed to the change, false if it objected."
    )
    given_at: UnixTime
    lapses_at: int = Field(description="When this consent or objection expires, in Unix seconds.")


class CallTerm(Row):
    name: str
    value: str


class WaitingCall(Row):
    """A proposed change to a cluster. The change is waiting for consent or for execution."""

    id: Hash
    title: str = Field(description="A description of the proposed change.")
    terms: list[CallTerm]
    target: Account
    data: str = Field(
        pattern="^0x[0-9a-f]*$",
        description="The calldata that the change sends to the contract `target`.",
    )
    consents: list[OfficeConsent]
    waits_for: list[OfficeName] = Field(
        description="The roles that still have to agree to the change."
    )
    ready_at: int | None = Field(
        description="The time from which anybody can execute the change, in Unix seconds. Null"
        " while a consent is missing."
    )


class LoansAnswer(Model):
    """A cluster's loans and pending changes. A cluster without an offering has neither."""

    block: AnswerBlock
    cluster_id: int
    debt_usd6: BigInteger = Field(description="Total debt of all loans, in 10⁻⁶ dollars.")
    value_usd6: BigInteger = Field(
        description="Cost of the accepted GPUs less depreciation, in 10⁻⁶ dollars."
    )
    loan_to_value_bps: int | None = Field(
        description="The debt divided by the hardware's book value, in basis points, rounded up."
        " Null until GPUs are accepted."
    )
    coverage: DebtCoverage | None = Field(
        description="How well income covered the loan payments of the last 30 days. Null until a"
        " day after repayment has begun, or if the RPC node omits events."
    )
    overdue_usd6: BigInteger = Field(
        description="The overdue payments of all loans, in 10⁻⁶ dollars. `coverage` does not"
        " include them."
    )
    loans: list[ClusterLoan] = Field(description="The cluster's loans, the most senior first.")
    waiting_calls: list[WaitingCall]
    promises: list[OfferingTerm] = Field(
        description="What the cluster promises its lenders, in words. Show this before somebody"
        " lends."
    )


def loans_answer(
    block: Block,
    cluster_id: ClusterId,
    reading: LoansReading | None,
    calls: Sequence[PendingCall],
) -> LoansAnswer:
    """Build the answer. `reading` is None if the cluster's shares were issued directly."""
    if reading is None:
        return LoansAnswer(
            block=block,
            cluster_id=cluster_id,
            debt_usd6=0,
            value_usd6=0,
            loan_to_value_bps=None,
            coverage=None,
            overdue_usd6=0,
            loans=[],
            waiting_calls=[waiting_call(call, {}) for call in calls],
            promises=[],
        )
    return LoansAnswer(
        block=block,
        cluster_id=cluster_id,
        debt_usd6=reading.financing.debt_usd6,
        value_usd6=reading.value_usd6,
        loan_to_value_bps=reading.loan_to_value_bps,
        coverage=reading.coverage,
        overdue_usd6=reading.overdue_usd6,
        loans=_loans(reading, block),
        waiting_calls=[waiting_call(call, reading.debts_usd6) for call in calls],
        promises=reading.promises,
    )


def listed(reading: LoansReading, block: Block) -> list[ListedLoan]:
    return [
        ListedLoan(cluster_id=reading.cluster_id, rank=rank, **dict(loan))
        for rank, loan in enumerate(_loans(reading, block), start=1)
    ]


def _loans(reading: LoansReading, block: Block) -> list[ClusterLoan]:
    return [
        _loan(LoanPage(loan, block.time), loan_warnings(reading, rank))
        for rank, loan in enumerate(reading.loans, start=1)
    ]


def _loan(page: LoanPage, warnings: Sequence[str]) -> ClusterLoan:
    reading = page.reading
    state = page.reading.state
    return ClusterLoan.from_record(
        reading,
        state.terms,
        state,
        loan=reading.address,
        is_open=page.is_open,
        schedule=page.instalments,
        warnings=warnings,
    )


def waiting_call(call: PendingCall, debts_usd6: Mapping[Address, int]) -> WaitingCall:
    words = describe_pending(call, debts_usd6)
    return WaitingCall.from_record(
        call,
        title=words.title,
        terms=[CallTerm(name=name, value=value) for name, value in words.details],
        consents=[
            OfficeConsent.from_record(consent, office=_OFFICES[office])
            for office, consent in call.consents.items()
        ],
        waits_for=[_OFFICES[office] for office in call.waits_for],
    )
