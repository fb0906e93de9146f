"""Defines the JSON models of a cluster's specification and meters, which several services share."""

from pydantic import Field

from rackstream.base.schemas import BigInteger, Hash, Model


class Specification(Model):
    gpu_set_root: Hash = Field(description="The Merkle root of the cluster's registered GPUs.")
    documents_root: Hash = Field(
        description="The Merkle root of the hardware's title, insurance and serial documents."
    )
    gpu_max_power_watts: int = Field(description="The most power that one GPU can draw, in watts.")
    gpu_idle_power_watts: int = Field(description="The power that one idle GPU draws, in watts.")
    pue_bps: int = Field(
        description="The data centre's total power divided by its IT power (PUE), in basis points."
    )
    tariff_usd6_per_kwh: int = Field(
        description="The price of electricity, in 10⁻⁶ dollars per kWh."
    )
    contracted_rate_usd6_per_gpu_hour: int = Field(
        description="The running cost other than electricity, in 10⁻⁶ dollars per GPU-hour."
    )
    reserve_share_bps: int = Field(
        description="The part of income saved for replacing hardware, after paying the operator"
        " and lenders, in basis points. Saving stops once the reserve is full."
    )
    depreciation_life_seconds: int = Field(
        description="The time over which the hardware is depreciated, in seconds."
    )
    price_paid_usd6: BigInteger = Field(
        description="The hardware's purchase price, in 10⁻⁶ dollars."
    )
    reserve_target_usd6: BigInteger = Field(
        description="The target size of the reserve for replacing hardware, in 10⁻⁶ dollars."
    )


class Meters(Model):
    """A cluster's cumulative energy and GPU time since it went live, as recorded on chain."""

    epoch: int = Field(
        description="The newest hour with final metrics, in hours since 1970; 0 if there is none."
    )
    energy_wh: BigInteger = Field(description="The total energy used by the GPUs, in watt-hours.")
    contracted_gpu_seconds: BigInteger = Field(
        description="The total GPU-seconds promised: registered GPUs × seconds in service."
    )
    available_gpu_seconds: BigInteger = Field(
        description="The total GPU-seconds in which the GPUs were healthy."
    )
    billable_gpu_seconds: BigInteger = Field(
        description="The total GPU-seconds that paying customers used."
    )
    is_stale: bool = Field(
        description="Whether the metrics are out of date or were proven wrong. While true,"
        " actions that add risk, such as lending, are refused."
    )
    is_disputed: bool = Field(description="Whether any of the cluster's metrics are disputed.")
