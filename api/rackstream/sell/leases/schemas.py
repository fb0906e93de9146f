"""JSON models of leases and their prices, for the REST API and for `--json`."""

from collections.abc import Sequence
from typing import Literal

from pydantic import Field

from rackstream.base.schemas import Account, AnswerBlock, BigInteger, Bps, Hash, Model, Row
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.leases.book import PostedLeaseOffer
from rackstream.chain.views import Block
from rackstream.domain.leases.gpu_lease import GpuLease, LeasePhase, LeaseSettlement
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.kit.json_fields import UnixTime, Usd6Amount
from rackstream.sell.leases.reader.curtailments import Curtailment
from rackstream.sell.leases.reader.price_index import (
    MIN_LEASES,
    MIN_LESSEES,
    WINDOW_DAYS,
    GpuPrice,
)


class ListedLease(Row):
    """A lease. `paidUsd6` = `heldUsd6` + `earnedUsd6` + `refundedUsd6`."""

    lease_id: int
    cluster_id: int
    phase: LeasePhase
    holder: Account
    gpus: int
    price_usd6: BigInteger = Field(description="Price of a GPU-hour, in 10⁻⁶ dollars.")
    starts_at: UnixTime
    ends_at: UnixTime
    settled_until: int = Field(
        description="The end of the last hour whose rent is settled, in Unix seconds."
    )
    paid_usd6: Usd6Amount
    held_usd6: BigInteger = Field(
        description="The rent held in escrow for hours that are not settled yet, in 10⁻⁶ dollars."
    )
    earned_usd6: BigInteger = Field(
        description="The rent that the cluster has earned, plus any fee for ending early, in 10⁻⁶"
        " dollars."
    )
    refunded_usd6: BigInteger = Field(
        description="Refunds for GPU downtime and for ending the lease early, in 10⁻⁶ dollars."
    )


class HeldLeasesAnswer(Model):
    block: AnswerBlock
    next: int | None = Field(
        description="Pass this as `before` to get the next page. Null on the last page."
    )
    leases: list[ListedLease]


class SettledHours(Model):
    starts_at: UnixTime
    ends_at: UnixTime
    holder: Account = Field(description="The account that gets the refund.")
    is_stated: bool = Field(
        description="Whether reporters confirmed the delivered GPU time before the deadline. If"
        " not, all hours count as delivered."
    )
    missing_gpu_seconds: int = Field(description="GPU-seconds that were rented but not delivered.")
    refund_usd6: Usd6Amount
    earned_usd6: Usd6Amount
    transaction: Hash


class CurtailedHours(Model):
    starts_at: UnixTime
    ends_at: UnixTime
    gpus: int = Field(
        description="The number of GPUs switched off in the whole cluster during these hours."
    )


class LeaseAnswer(ListedLease):
    block: AnswerBlock
    lessee: Account = Field(description="The account that originally rented the GPUs.")
    end_fee_bps: Bps = Field(
        description="The fee for ending the lease early, in basis points of the remaining rent."
    )
    end_refund_usd6: BigInteger = Field(
        description="The refund for ending the lease early, in 10⁻⁶ dollars. 0 if it was not ended"
        " early."
    )
    deferred_usd6: BigInteger = Field(
        description="Refunds still owed to the holder because the stablecoin refused the transfer,"
        " in 10⁻⁶ dollars. Covers all of the holder's leases."
    )
    settlements: list[SettledHours]
    curtailments: list[CurtailedHours]


class PriceInput(Row):
    lease_id: int
    block_number: int = Field(description="The number of the block in which the lease was rented.")
    region: str
    lessee: Account
    gpu_hours: int = Field(
        description="The GPU-hours rented, excluding any that were cancelled by ending the lease"
        " early."
    )
    price_usd6: BigInteger = Field(description="Price of a GPU-hour, in 10⁻⁶ dollars.")
    is_related: bool = Field(
        description="Whether the customer is related to the cluster's issuer or operator. The"
        " price index ignores such leases."
    )


class ListedGpuPrice(Row):
    gpu_model: str
    region: str | None = Field(
        description="The region that this price covers. Null for all regions together."
    )
    status: Literal["published", "too-few"]
    median_usd6: BigInteger | None = Field(
        description="The median price of a GPU-hour, in 10⁻⁶ dollars. Null if there are too few"
        " leases."
    )
    leases: int = Field(description="The number of leases that count towards the price index.")
    lessees: int = Field(description="The number of different customers behind this price.")
    gpu_hours: int
    inputs: list[PriceInput] = Field(
        description="The leases considered for this price, cheapest first."
    )


class PriceIndexAnswer(Model):
    block: AnswerBlock
    window_days: int = Field(description="How many days of leases the index covers.")
    min_leases: int = Field(description="The fewest leases needed to publish a price.")
    min_lessees: int = Field(
        description="The fewest different customers needed to publish a price."
    )
    prices: list[ListedGpuPrice]


class LeaseDetails(LeaseAnswer):
    """A lease with its login host and SSH key, as `rackstream lease view --json` prints it."""

    host: str | None = Field(
        description="The host at which the customer logs in to the GPUs. Null until GPUs are"
        " assigned."
    )
    ssh_key: str = Field(
        description="The public SSH key of the lease's holder. Empty if none is published."
    )


class ListedLeaseOffer(Row):
    offer_id: Hash
    cluster_id: int
    maker: Account
    taker: Account | None = Field(description="The only account that may rent; null for anybody.")
    gpu_model: str
    region: str
    gpus_left: int = Field(description="The offer's GPUs that are free from `startsAt` on.")
    price_usd6: BigInteger = Field(description="Price of a GPU-hour, in 10⁻⁶ dollars.")
    starts_at: int
    ends_at: int
    min_hours: int
    end_fee_bps: Bps
    terms_hash: Hash | None
    expires_at: int
    hold_reason: str | None = Field(
        description="Why the offer cannot be rented now. Null if it can."
    )


def listed_offer(posted: PostedLeaseOffer, now: int, hold_reason: str | None) -> ListedLeaseOffer:
    offer = posted.offer
    return ListedLeaseOffer.from_record(
        offer,
        offer_id=posted.offer_id,
        taker=None if offer.taker == ZERO_ADDRESS else offer.taker,
        gpu_model=posted.gpu_model,
        region=posted.region,
        gpus_left=posted.gpus_left,
        price_usd6=offer.price_usd6_per_gpu_hour,
        starts_at=epoch_start(posted.first_epoch(now)),
        ends_at=epoch_start(offer.until_epoch),
        terms_hash=offer.terms_hash if any(offer.terms_hash) else None,
        hold_reason=hold_reason,
    )


def listed_lease(now: int, lease: GpuLease) -> ListedLease:
    return ListedLease.from_record(
        lease,
        **_hours(lease),
        phase=lease.phase_in(epoch_at(now)),
        price_usd6=lease.price_usd6_per_gpu_hour,
        settled_until=epoch_start(lease.settled_until_epoch),
    )


def lease_answer(
    block: Block, lease: GpuLease, deferred_usd6: int, curtailments: Sequence[Curtailment]
) -> LeaseAnswer:
    return LeaseAnswer.from_record(
        lease,
        **dict(listed_lease(block.time, lease)),
        block=block,
        end_refund_usd6=lease.early_end.refund_usd6 if lease.early_end else 0,
        deferred_usd6=deferred_usd6,
        settlements=[settled_hours(settlement) for settlement in lease.settlements],
        curtailments=[
            CurtailedHours(
                starts_at=notice.epochs.start * EPOCH_SECONDS,
                ends_at=notice.epochs.stop * EPOCH_SECONDS,
                gpus=notice.gpus,
            )
            for notice in curtailments
        ],
    )


def lease_details(answer: LeaseAnswer, lease: GpuLease, now: int) -> LeaseDetails:
    return LeaseDetails.from_record(
        answer,
        phase=lease.phase_in(epoch_at(now)),
        host=lease.placements[-1].host if lease.placements else None,
        ssh_key=lease.ssh_key.decode(errors="replace"),
    )


def settled_hours(settlement: LeaseSettlement) -> SettledHours:
    return SettledHours.from_record(
        settlement, **_hours(settlement), transaction=settlement.tx_hash
    )


def price_index_answer(block: Block, prices: Sequence[GpuPrice]) -> PriceIndexAnswer:
    return PriceIndexAnswer(
        block=block,
        window_days=WINDOW_DAYS,
        min_leases=MIN_LEASES,
        min_lessees=MIN_LESSEES,
        prices=[_listed_price(index) for index in prices],
    )


def _listed_price(index: GpuPrice) -> ListedGpuPrice:
    return ListedGpuPrice.from_record(
        index,
        status="too-few" if index.median_usd6 is None else "published",
        leases=len(index.counted),
        inputs=[PriceInput.from_record(lease, block_number=lease.block) for lease in index.leases],
    )


def _hours(span: GpuLease | LeaseSettlement) -> dict[str, int]:
    return {"starts_at": epoch_start(span.from_epoch), "ends_at": epoch_start(span.until_epoch)}
