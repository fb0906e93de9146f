"""A cluster's specification and meters, as several services' APIs return them."""

from __future__ import annotations

from pydantic import Field

from rackstream.chain.views import ClusterSpec, MeterReading
from rackstream.domain.signing.codec import to_hex
from rackstream.schemas import BigInteger, Hash, Model


class Specification(Model):
    gpu_set_root: Hash
    documents_root: Hash
    gpu_max_power_watts: int
    gpu_idle_power_watts: int
    pue_bps: int
    tariff_usd6_per_kwh: int
    contracted_rate_usd6_per_gpu_hour: int
    reserve_share_bps: int
    depreciation_life_seconds: int
    price_paid_usd6: BigInteger
    reserve_target_usd6: BigInteger


class Meters(Model):
    """On-chain totals since the cluster went live."""

    epoch: int = Field(description="Last final epoch; 0 if there is none.")
    energy_wh: BigInteger
    contracted_gpu_seconds: BigInteger
    available_gpu_seconds: BigInteger
    billable_gpu_seconds: BigInteger
    is_stale: bool = Field(
        description="Whether the figures are too old or disputed, so that new risk is blocked."
    )
    is_disputed: bool = Field(description="Whether any of its figures are disputed.")


def specification(spec: ClusterSpec) -> Specification:
    return Specification(
        gpu_set_root=to_hex(spec.gpu_set_root),
        documents_root=to_hex(spec.documents_root),
        gpu_max_power_watts=spec.gpu_max_power_watts,
        gpu_idle_power_watts=spec.gpu_idle_power_watts,
        pue_bps=spec.pue_bps,
        tariff_usd6_per_kwh=spec.tariff_usd6_per_kwh,
        contracted_rate_usd6_per_gpu_hour=spec.contracted_rate_usd6_per_gpu_hour,
        reserve_share_bps=spec.reserve_share_bps,
        depreciation_life_seconds=spec.depreciation_life_seconds,
        price_paid_usd6=str(spec.price_paid_usd6),
        reserve_target_usd6=str(spec.reserve_target_usd6),
    )


def meters(reading: MeterReading, *, is_stale: bool, is_disputed: bool) -> Meters:
    return Meters(
        epoch=reading.epoch,
        energy_wh=str(reading.energy_wh),
        contracted_gpu_seconds=str(reading.contracted_gpu_seconds),
        available_gpu_seconds=str(reading.available_gpu_seconds),
        billable_gpu_seconds=str(reading.billable_gpu_seconds),
        is_stale=is_stale,
        is_disputed=is_disputed,
    )
