"""Defines the JSON models of a cluster's specification and meters, which several services share."""

from __future__ import annotations

from pydantic import Field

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
    """A cluster's cumulative energy and GPU time since it went live, as recorded on chain."""

    epoch: int = Field(
        description="The newest hour with final metrics, in hours since 1970; 0 if there is none."
    )
    energy_wh: BigInteger
    contracted_gpu_seconds: BigInteger
    available_gpu_seconds: BigInteger
    billable_gpu_seconds: BigInteger
    is_stale: bool = Field(
        description="Whether the metrics are out of date or were proven wrong. While true,"
        " actions that add risk, such as lending, are refused."
    )
    is_disputed: bool = Field(description="Whether any of the cluster's metrics are disputed.")
