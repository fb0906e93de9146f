"""JSON models of leases and their prices, for the REST API and for `--json`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Literal

from pydantic import Field

from rackstream.chain.views import Block
from rackstream.domain.leases.gpu_lease import GpuLease, LeasePhase
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.features.leases.reader.curtailments import Curtailment
from rackstream.features.leases.reader.price_index import GpuPrice
from rackstream.schemas import Account, AnswerBlock, BigInteger, Bps, Hash, Model, answer_block
from rackstream.types import EPOCH_SECONDS


class ListedLease(Model):
    """`paidUsd6` = `heldUsd6` + `earnedUsd6` + `refundedUsd6`."""

    lease_id: int
    cluster_id: int
    phase: LeasePhase
    holder: Account
    gpus: int
    price_usd6: BigInteger = Field(description="Of a GPU-hour.")
    starts_at: int
    ends_at: int
    settled_until: int
    paid_usd6: BigInteger
    held_usd6: BigInteger = Field(description="The rent of the hours that are not settled.")
    earned_usd6: BigInteger = Field(description="By the cluster, with the fee for an early end.")
    refunded_usd6: BigInteger = Field(description="For missing GPU time and an early end.")


class HeldLeasesAnswer(Model):
    block: AnswerBlock
    next: int | None = Field(description="`before` of the next page; null on the last one.")
    leases: list[ListedLease]


class SettledHours(Model):
    starts_at: int
    ends_at: int
    holder: Account = Field(description="The refund is this account's.")
    is_stated: bool = Field(description="False if the hours were overdue and count as delivered.")
    missing_gpu_seconds: int
    refund_usd6: BigInteger
    earned_usd6: BigInteger
    transaction: Hash


class CurtailedHours(Model):
    starts_at: int
    ends_at: int
    gpus: int = Field(description="Of the whole cluster.")


class LeaseAnswer(ListedLease):
    block: AnswerBlock
    lessee: Account = Field(description="The account that rented it.")
    end_fee_bps: Bps = Field(description="Part of the remaining rent that an early end costs.")
    end_refund_usd6: BigInteger = Field(description="Refunded when it was ended early.")
    deferred_usd6: BigInteger = Field(
        description="The holder's refunds, of all leases, that the stablecoin has refused so far."
    )
    settlements: list[SettledHours]
    curtailments: list[CurtailedHours]


class PriceInput(Model):
    lease_id: int
    block_number: int = Field(description="Of its `Rented` event.")
    region: str
    lessee: Account
    gpu_hours: int = Field(description="Without those that an early end cut off.")
    price_usd6: BigInteger
    is_related: bool = Field(description="If true, it does not count.")


class ListedGpuPrice(Model):
    gpu_model: str
    region: str | None = Field(description="Null for all regions together.")
    status: Literal["published", "too-few"]
    median_usd6: BigInteger | None = Field(description="Of a GPU-hour; null if there are too few.")
    leases: int = Field(description="Those that count.")
    lessees: int
    gpu_hours: int
    inputs: list[PriceInput] = Field(description="Cheapest first.")


class PriceIndexAnswer(Model):
    block: AnswerBlock
    window_days: int
    min_leases: int
    min_lessees: int
    prices: list[ListedGpuPrice]


def listed_lease(block: Block, found: GpuLease) -> ListedLease:
    return ListedLease(
        lease_id=found.lease_id,
        cluster_id=found.cluster_id,
        phase=found.phase_in(epoch_at(block.time)),
        holder=found.holder,
        gpus=found.gpus,
        price_usd6=str(found.price_usd6_per_gpu_hour),
        starts_at=epoch_start(found.from_epoch),
        ends_at=epoch_start(found.until_epoch),
        settled_until=epoch_start(found.settled_until_epoch),
        paid_usd6=str(found.paid_usd6),
        held_usd6=str(found.held_usd6),
        earned_usd6=str(found.earned_usd6),
        refunded_usd6=str(found.refunded_usd6),
    )


def lease_answer(
    block: Block, found: GpuLease, deferred_usd6: int, curtailments: Sequence[Curtailment]
) -> LeaseAnswer:
    return LeaseAnswer(
        **dict(listed_lease(block, found)),
        block=answer_block(block),
        lessee=found.lessee,
        end_fee_bps=found.end_fee_bps,
        end_refund_usd6=str(found.early_end.refund_usd6 if found.early_end else 0),
        deferred_usd6=str(deferred_usd6),
        settlements=[
            SettledHours(
                starts_at=epoch_start(one.from_epoch),
                ends_at=epoch_start(one.until_epoch),
                holder=one.holder,
                is_stated=one.is_stated,
                missing_gpu_seconds=one.missing_gpu_seconds,
                refund_usd6=str(one.refund_usd6),
                earned_usd6=str(one.earned_usd6),
                transaction=to_hex(one.tx_hash),
            )
            for one in found.settlements
        ],
        curtailments=[
            CurtailedHours(
                starts_at=one.epochs.start * EPOCH_SECONDS,
                ends_at=one.epochs.stop * EPOCH_SECONDS,
                gpus=one.gpus,
            )
            for one in curtailments
        ],
    )


def listed_price(found: GpuPrice) -> ListedGpuPrice:
    median = found.median_usd6
    return ListedGpuPrice(
        gpu_model=found.gpu_model,
        region=found.region,
        status="too-few" if median is None else "published",
        median_usd6=None if median is None else str(median),
        leases=len(found.counted),
        lessees=found.lessees,
        gpu_hours=found.gpu_hours,
        inputs=[
            PriceInput(
                lease_id=one.lease_id,
                block_number=one.block,
                region=one.region,
                lessee=one.lessee,
                gpu_hours=one.gpu_hours,
                price_usd6=str(one.price_usd6),
                is_related=one.is_related,
            )
            for one in found.leases
        ],
    )
