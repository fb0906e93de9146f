"""JSON models of offerings, for the REST API and for `--json`."""

from collections.abc import Sequence
from typing import Literal

from pydantic import Field

from rackstream.base.schemas import Account, AnswerBlock, BigInteger, Bps, Hash, Model, Row
from rackstream.chain.views import Block
from rackstream.domain.types import ClusterId
from rackstream.finance.offerings.messages import OfferingPage
from rackstream.finance.offerings.terms import Term
from rackstream.kit.json_fields import Usd6Amount

State = Literal["open", "allotting", "sold", "settled", "failed"]


class ListedOffering(Model):
    """An offering, in whole shares. `escrowUsd6` = subscribed shares × `priceUsd6` − `refundedUsd6`
    − `releasedUsd6` + `returnedUsd6`."""

    cluster_id: int
    state: State
    is_open: bool = Field(description="Whether investors can subscribe now.")
    price_usd6: BigInteger = Field(description="Price of a share, in 10⁻⁶ dollars.")
    soft_cap_shares: int = Field(
        description="The fewest whole shares that must be issued for the offering to succeed."
    )
    hard_cap_shares: int = Field(description="The most shares that can be subscribed.")
    subscribed_shares: int
    issued_shares: int
    subscribers: int = Field(
        description="The number of investors who subscribed. An investor with several wallets"
        " counts once."
    )
    closes_at: int = Field(description="When subscriptions close, in Unix seconds.")
    deliver_by: int = Field(description="The deadline for the cluster to go live, in Unix seconds.")
    on_order_bps: Bps = Field(
        description="The part of the raised money that the supplier gets as soon as the shares are"
        " sold, in basis points."
    )
    escrow_usd6: Usd6Amount
    released_usd6: BigInteger = Field(
        description="The money paid to the hardware supplier so far, in 10⁻⁶ dollars."
    )
    returned_usd6: BigInteger = Field(
        description="The money that the hardware supplier has given back, in 10⁻⁶ dollars."
    )
    refunded_usd6: Usd6Amount
    planned_gpus: int
    accepted_gpus: int = Field(
        description="The number of GPUs that have passed the acceptance test."
    )


class ListedOfferings(Model):
    block: AnswerBlock
    total: int = Field(description="Number of offerings on chain.")
    next: int | None = Field(
        description="Pass this as `after` to get the next page. Null on the last page."
    )
    offerings: list[ListedOffering]


class OfferingTerm(Row):
    name: str
    text: str


class OfferingAnswer(ListedOffering):
    block: AnswerBlock
    vehicle: Account = Field(description="The contract that issues the cluster's shares.")
    payee: Account = Field(description="The supplier, who is paid for the hardware.")
    prospectus: Hash = Field(description="The SHA-256 hash of the prospectus.")
    prospectus_path: str | None = Field(
        description="The path of the prospectus on this server. Null if the server does not have"
        " the file."
    )
    terms: list[OfferingTerm] = Field(
        description="All terms of the offering, in words. Show them before somebody subscribes."
    )
    promises: dict[str, list[OfferingTerm]] = Field(
        description="The offering's promises, in words, grouped by who benefits."
    )
    releasable_usd6: BigInteger = Field(
        description="The money that is due to the hardware supplier and not paid yet, in 10⁻⁶"
        " dollars."
    )
    hardware_price_usd6: Usd6Amount
    test_ends_with: int = Field(
        description="When the GPUs' current acceptance test ends: its last hour, counted since"
        " 1970. 0 until the cluster is live."
    )


def offerings_answer(
    block: Block, total: int, following: ClusterId | None, found: Sequence[OfferingPage]
) -> ListedOfferings:
    """Build one page of the offering list. `following` is the cursor for the next page."""
    return ListedOfferings(
        block=block,
        total=total,
        next=following,
        offerings=[_listed(offering) for offering in found],
    )


def offering_answer(
    block: Block, page: OfferingPage, terms: Sequence[Term], prospectus_path: str | None = None
) -> OfferingAnswer:
    reading = page.reading
    return OfferingAnswer.from_record(
        _listed(page),
        reading,
        reading.terms,
        reading.totals,
        block=block,
        prospectus_path=prospectus_path,
        terms=terms,
        promises=reading.promises._asdict(),
        hardware_price_usd6=reading.hardware.price_paid_usd6,
    )


def _listed(page: OfferingPage) -> ListedOffering:
    reading = page.reading
    return ListedOffering.from_record(
        reading.terms,
        reading.totals,
        reading,
        state=reading.state.name.lower(),
        is_open=page.is_open,
    )
