"""The values of the models in `market_schemas.py`."""

from __future__ import annotations

from collections.abc import Sequence

from rackstream.chain.views import Block
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.features.leases.reader.curtailments import Curtailment
from rackstream.features.leases.reader.price_index import GpuPrice
from rackstream.features.trades.reader import CoveredOffer, ShareTrade
from rackstream.types import EPOCH_SECONDS
from rackstream.web.rest import market_schemas as schemas
from rackstream.web.rest.responses import answer_block


def offer(found: CoveredOffer) -> schemas.ListedShareOffer:
    terms = found.terms
    return schemas.ListedShareOffer(
        offer_id=to_hex(found.id),
        maker=terms.maker,
        taker=terms.taker,
        cluster_id=terms.cluster_id,
        is_sale=terms.is_sale,
        offered_units=str(terms.shares),
        min_units=str(terms.min_shares),
        price_usd6=str(terms.price_usd6),
        expires_at=terms.expires_at,
        salt=terms.salt,
        left_units=str(found.left),
        covered_units=str(found.covered),
    )


def trade(found: ShareTrade) -> schemas.ListedTrade:
    return schemas.ListedTrade(
        number=found.number,
        offer_id=to_hex(found.offer_id),
        seller=found.seller,
        buyer=found.buyer,
        units=str(found.shares),
        price_usd6=str(found.price_usd6),
        amount_usd6=str(found.amount_usd6),
        time=found.time,
        transaction=to_hex(found.tx_hash),
    )


def listed_lease(block: Block, found: GpuLease) -> schemas.ListedLease:
    return schemas.ListedLease(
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


def lease(
    block: Block, found: GpuLease, deferred_usd6: int, curtailments: Sequence[Curtailment]
) -> schemas.LeaseAnswer:
    return schemas.LeaseAnswer(
        **dict(listed_lease(block, found)),
        block=answer_block(block),
        lessee=found.lessee,
        end_fee_bps=found.end_fee_bps,
        end_refund_usd6=str(found.early_end.refund_usd6 if found.early_end else 0),
        deferred_usd6=str(deferred_usd6),
        settlements=[
            schemas.SettledHours(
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
            schemas.CurtailedHours(
                starts_at=one.epochs.start * EPOCH_SECONDS,
                ends_at=one.epochs.stop * EPOCH_SECONDS,
                gpus=one.gpus,
            )
            for one in curtailments
        ],
    )


def gpu_price(found: GpuPrice) -> schemas.ListedGpuPrice:
    median = found.median_usd6
    return schemas.ListedGpuPrice(
        gpu_model=found.gpu_model,
        region=found.region,
        status="too-few" if median is None else "published",
        median_usd6=None if median is None else str(median),
        leases=len(found.counted),
        lessees=found.lessees,
        gpu_hours=found.gpu_hours,
        inputs=[
            schemas.PriceInput(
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
