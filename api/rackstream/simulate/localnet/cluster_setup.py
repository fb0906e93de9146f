"""Defines the local clusters' specifications, prices and contracts. `setup/` deploys them."""

from dataclasses import dataclass
from itertools import accumulate

from rackstream.chain.deployments import Deployment
from rackstream.chain.views import word_of
from rackstream.domain.formatting import UNIT
from rackstream.domain.payments.prices import Price
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.types import UINT64_MAX, YEAR_SECONDS, Address, ClusterId
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.simulate.localnet.local_financing import OFFERED_SHARES, LocalFinancing

PRICE_PER_GPU_USD6 = 25_000 * UNIT
"""The price of one used H100 in 2026, including installation."""
IDLE_WATTS = 100
MAX_WATTS = 700

CUSTOMER_FUNDS_USD6 = 10**9 * UNIT

INFERENCE_FUNDS_USD6 = 100_000 * UNIT
"""The deposit of each customer who pays by voucher, and also the limit of their session key."""

MODEL = "rackstream-ngram"
SLOTS = 64

ROYALTY_BPS = 300
"""The model owner's royalty, in basis points of each payment."""

PRICE = Price(30 * UNIT, 60 * UNIT)
"""The price per million input and output tokens in a demo without the wholesale customer. It is
OpenAI's price of GPT-4 in November 2023."""

MARKET_PRICE = Price(1 * UNIT, 5 * UNIT)
"""The price per million input and output tokens in `rackstream up`, typical of a small model."""


@dataclass(frozen=True)
class LocalCluster:
    """A live cluster: its contracts, its registered GPUs and its specification."""

    chain_id: int
    cluster_id: ClusterId
    first_epoch: int
    start_block: int
    registry: Address
    oracle: Address
    waterfall: Address
    payments: Address
    settler: Address
    stablecoin: Address
    share: Address
    gpus: GpuSet
    spec: ClusterFile
    financing: LocalFinancing | None = None
    """The cluster's offering and loan. It is None unless this run carried out the offering."""

    def term(self, field: str) -> int:
        value = self.spec.spec[field]
        assert isinstance(value, int)
        return value


def gpus_at_once(gpus: GpuSet, until_ms: int) -> int:
    """Return the peak number of GPUs in service at the same time, up to `until_ms`."""
    changes = [(gpu.from_ms, 1) for gpu in gpus] + [(gpu.until_ms, -1) for gpu in gpus]
    return max(accumulate(change for at, change in sorted(changes) if at < until_ms), default=1)


def spec_of(
    model: str, region: str, count: int, price_per_gpu_usd6: int, gpus: GpuSet | None
) -> dict[str, bytes | int]:
    """Build a specification with an H100's power draw, a PUE of 1.3, and $0.0929 per kWh.

    - Other costs are $0.05 per GPU-hour instead of a full rack's $0.25, because the recorded
      cluster is idle for most of a day and could not cover the higher cost at night.
    - The reserve gets 5 % of the income after running cost, up to 20 % of the hardware's price.
    """
    price = price_per_gpu_usd6 * count
    return {
        "gpuModel": word_of(model),
        "region": word_of(region),
        "gpuSetRoot": bytes(32) if gpus is None else bytes(gpus.root),
        "documentsRoot": bytes(32),
        "gpuCount": count,
        "gpuMaxPowerWatts": MAX_WATTS,
        "gpuIdlePowerWatts": IDLE_WATTS,
        "pueBps": 13_000,
        "tariffUsd6PerKwh": 92_900,
        "contractedRateUsd6PerGpuHour": 50_000,
        "reserveShareBps": 500,
        "depreciationLifeSeconds": 5 * YEAR_SECONDS,
        "pricePaidUsd6": price,
        "reserveTargetUsd6": price // 5,
    }


def cluster_of(gpus: GpuSet, until_ms: int = UINT64_MAX) -> ClusterFile:
    """Describe the first cluster. Its GPU count is the most GPUs that are in service at the same
    time before `until_ms`. Counting all GPUs of the trace would make the cluster fail the
    acceptance test, because they never all run at once."""
    count = gpus_at_once(gpus, until_ms)
    spec = spec_of("H100-SXM5-80GB", "eu-north-1", count, PRICE_PER_GPU_USD6, gpus)
    return ClusterFile(
        name="Rackstream Cluster 1",
        symbol="RACK1",
        issuer=None,
        authorised_shares=OFFERED_SHARES * UNIT,
        spec=spec,
        gpus=gpus,
    )


def opened_of(
    deployment: Deployment, gpus: GpuSet, cluster: ClusterFile, first_epoch: int
) -> LocalCluster:
    """Build a LocalCluster from the contract addresses in a deployment record."""
    cluster_id = gpus.cluster_id
    contracts = [*deployment.contracts.values(), *deployment.shares.values()]
    return LocalCluster(
        chain_id=deployment.chain_id,
        cluster_id=cluster_id,
        first_epoch=first_epoch,
        start_block=min(contract.block for contract in contracts),
        registry=deployment.address_of("ClusterRegistry"),
        oracle=deployment.address_of("MetricsOracle"),
        waterfall=deployment.address_of("Waterfall"),
        payments=deployment.address_of("InferencePayments"),
        settler=deployment.address_of("X402Settler"),
        stablecoin=deployment.stablecoin_address(),
        share=deployment.share_of(cluster_id),
        gpus=gpus,
        spec=cluster,
    )
