"""Models of the JSON responses; the API documentation is generated from them.

Integers that can exceed 2^53 − 1 are strings; hashes and signatures are hexadecimal with 0x;
times are Unix seconds (`…At`, `from`, `to`) or milliseconds (`…Ms`).
"""

from typing import Annotated, Literal

from pydantic import Field

from rackstream.base.schemas import Account, Bps, Digits, Hash, Model
from rackstream.kit.service.web.cluster_models import Meters, Specification

Uint64 = Annotated[
    Annotated[int, Field(ge=0, le=2**53 - 1)] | Digits,
    Field(
        description="An integer: a JSON number up to 2^53 − 1, a decimal string if greater.",
        examples=[7],
    ),
]
FiguresState = Annotated[
    Literal["waiting", "held", "final"],
    Field(
        description="The state of the hour's metrics. `waiting`: they can still be disputed;"
        " `held`: a dispute is open;"
        " `final`: the contracts use them."
    ),
]


class BatchReceipt(Model):
    """Confirms that this reporter has stored the batch. A repeated batch gets the same receipt."""

    batch_id: Hash = Field(description="The batch's EIP-712 digest.")
    cluster_id: int
    agent: Account
    sequence: Uint64
    samples: int = Field(description="The number of samples in the batch.", examples=[390])
    through_ms: int = Field(
        description="The time up to which the agent has sent all its samples, in Unix milliseconds."
    )
    received_at_ms: int = Field(
        description="When this reporter received the batch, in Unix milliseconds."
    )
    spread_ms: int = Field(
        description="The period over which agents should stagger their batches, so that they do"
        " not all send at once, in milliseconds."
    )


class GpuSetReceipt(Model):
    """Confirms that the manifest matches the root on chain and is stored."""

    cluster_id: int
    root: Hash
    gpus: int = Field(description="Number of GPUs in the manifest.")


class Figures(Model):
    """GPU time and energy measured over a period."""

    contracted_gpu_seconds: int = Field(
        description="The GPU-seconds promised: registered GPUs × seconds in service."
    )
    available_gpu_seconds: int = Field(
        description="The GPU-seconds in which the GPUs were healthy."
    )
    busy_gpu_seconds: int = Field(description="The GPU-seconds of work: utilisation × time.")
    billable_gpu_seconds: int = Field(
        description="The busy GPU-seconds that paying customers used."
    )
    energy_wh: int = Field(
        description="Energy used by the GPUs in watt-hours, without data centre overhead (PUE)."
    )
    availability_bps: Bps | None = Field(
        description="Uptime in basis points, rounded down; null if no GPU was in service."
    )
    utilisation_bps: Bps | None = Field(
        description="The busy part of all GPU time in basis points, rounded down."
    )
    billable_bps: Bps | None = Field(
        description="The billable part of all GPU time in basis points, rounded down."
    )


class GpuSeconds(Model):
    uuid: str
    contracted_gpu_seconds: int
    available_gpu_seconds: int
    busy_gpu_seconds: int


class Point(Figures):
    """The metrics for the period that starts at `from` and ends just before `to`."""

    from_: int = Field(alias="from", description="The start of the period, in Unix seconds.")
    to: int = Field(description="The end of the period, in Unix seconds.")
    is_corrected: bool = Field(
        False,
        description="Whether a dispute has corrected an hour in this period. The point then has the"
        " settled metrics, except with `byGpu`.",
    )
    gpus: list[GpuSeconds] | None = Field(
        None,
        description="The metrics of each GPU. Present only with `byGpu`.",
        exclude_if=lambda gpus: gpus is None,
    )


class MetricSeries(Model):
    """Metrics over time, computed from this reporter's samples."""

    cluster_id: int
    from_: int = Field(alias="from")
    to: int = Field(description="The end of the period, in Unix seconds.")
    step: int = Field(description="The time that each point covers, in seconds.")
    total: Figures = Field(description="The sum of the points, before they are rounded down.")
    points: list[Point]


class QualityHour(Model):
    """A cluster's busy GPU time and customer payments in one epoch."""

    epoch: int = Field(description="The hour, as a number of hours since 1970.")
    from_: int = Field(alias="from", description="The start of the hour, in Unix seconds.")
    to: int = Field(description="The end of the hour, in Unix seconds.")
    busy_gpu_seconds: int | None = Field(
        description="The GPU-seconds of work; null until the hour's metrics are final."
    )
    billable_gpu_seconds: int | None = Field(
        description="The GPU-seconds that paying customers used; null until the metrics are final."
    )
    leaked_gpu_seconds: int | None = Field(
        description="The GPU-seconds that were busy but not billable; null until the metrics are"
        " final."
    )
    paid_usd6: Digits = Field(
        description="The amount paid by customers, in 10⁻⁶ dollars, including the platform's fee"
        " and royalties."
    )
    related_usd6: Digits = Field(
        description="The amount paid by parties related to the cluster's issuer or operator, in"
        " 10⁻⁶ dollars."
    )
    unknown_usd6: Digits = Field(
        description="The amount whose payers are unknown because it came through another"
        " contract, in 10⁻⁶ dollars."
    )


class Quality(Model):
    """Two metrics for each hour of a cluster: GPU time that was busy but not billed, and payments
    from related parties."""

    cluster_id: int
    hours: list[QualityHour] = Field(description="The audited hours, newest first.")


class CountedFigures(Figures):
    """An epoch's metrics as the contract counts them."""

    epoch: int = Field(description="The hour, as a number of hours since 1970.")
    state: FiguresState


class ClusterSummary(Model):
    cluster_id: int
    status: str = Field(
        description="The cluster's status: proposed, funding, live, suspended or retired.",
        examples=["live"],
    )
    gpu_model: str = Field(examples=["H100-SXM5-80GB"])
    region: str = Field(examples=["eu-north-1"])
    gpu_count: int = Field(description="Number of GPUs in the cluster's on-chain specification.")
    share: Account | None = Field(
        description="Address of the cluster's share token (ClusterShare)."
    )
    next_epoch: int | None = Field(
        description="The next hour to report, in hours since 1970; null while the cluster is not"
        " measured."
    )
    last_epoch: CountedFigures | None = Field(
        description="The metrics of the latest hour reported on chain."
    )


class ClusterList(Model):
    total: int = Field(description="Number of clusters on chain.")
    offset: int = Field(description="Number of clusters before this page.")
    clusters: list[ClusterSummary]


class AgentProgress(Model):
    """An agent's progress: this reporter has all of the agent's batches up to `sequence`."""

    agent: Account
    sequence: Uint64
    through_ms: int = Field(
        description="The time up to which the agent has sent all its samples, in Unix milliseconds."
    )


class ClusterModel(ClusterSummary):
    first_epoch: int = Field(
        description="The first measured hour, in hours since 1970; 0 before the cluster is live."
    )
    retired_epoch: int = Field(
        description="The final hour that was measured before the cluster retired, in hours since"
        " 1970. 0 if it is not retired."
    )
    specification: Specification
    meters: Meters
    gpus_known: int | None = Field(
        description="Number of GPUs in the manifest; null until this reporter has received the"
        " manifest."
    )
    agents: list[AgentProgress]


class SignatureModel(Model):
    reporter: Account
    signature: str = Field(description="The ECDSA signature, as 65 bytes: r, s and v.")


class TransactionModel(Model):
    hash: Hash
    block_number: int
    block_hash: Hash
    transmitter: Account


class SampleModel(Model):
    gpu: Hash
    at_ms: Uint64 = Field(description="The sample's time, in Unix milliseconds.")
    busy_bps: Bps
    billable_bps: Bps
    energy_mj: Uint64 = Field(description="The GPU's cumulative energy use, in millijoules.")
    xid: int = Field(description="NVIDIA's error code; 0 for none.")


class SampleProofModel(Model):
    """A Merkle proof from the sample's leaf to `root`, the report's `sampleRoot`."""

    sample: SampleModel
    leaf: Hash
    root: Hash
    proof: list[Hash]


class ReportModel(Model):
    """One cluster's part of a report on chain."""

    cluster_id: int
    epoch: int = Field(description="The hour, as a number of hours since 1970.")
    from_: int = Field(alias="from", description="The start of the hour, in Unix seconds.")
    to: int = Field(description="The end of the hour, in Unix seconds.")
    state: FiguresState
    reporter_set_id: int
    round: int | None = Field(
        description="The consensus round in which the report was proposed. Null if unknown,"
        " because the report reached the oracle through another contract."
    )
    root: Hash = Field(description="The report's id on chain: the Merkle root over its clusters.")
    figures: Figures
    packed_figures: Digits = Field(
        description="The metrics in effect on chain, packed into one integer as in"
        " ClusterFigures.sol."
    )
    bound_figures: Digits | None = Field(
        description="The original metrics, packed into one integer, for checking the Merkle"
        " proofs. Null unless they differ from `packedFigures`, as after a dispute or a late"
        " energy report."
    )
    sample_root: Hash | None = Field(
        description="The Merkle root over the hour's GPU samples; null until this reporter knows"
        " which samples the report used."
    )
    leaf: Hash | None
    proof: list[Hash] | None = Field(
        description="The Merkle proof from the cluster's leaf to `root`."
    )
    batch_ids: list[Hash] | None = Field(
        description="The ids of the sample batches from which the metrics were computed. Null for"
        " clusters of over 4,096 GPUs (since version 3 of the measurement rules)."
    )
    signatures: list[SignatureModel] | None
    transaction: TransactionModel
    samples: list[SampleProofModel] | None = Field(
        None,
        description="Samples of the requested GPU, with Merkle proofs: the one at `atMs` if that"
        " is given, otherwise the first and last of the hour.",
    )


class RulesVersion(Model):
    """A version of the rules for computing metrics."""

    version: int = Field(examples=[1])
    first_epoch: int | None = Field(
        description="When this version of the measurement rules takes effect, in hours since 1970."
        " Null if it is not scheduled.",
        examples=[0],
    )


class Readiness(Model):
    """Whether the reporter is ready to work and, if not, why."""

    is_ready: bool
    failures: dict[str, str] = Field(
        description="The error of each failed check, by the check's name."
    )
    database: str = Field(description="The database's state: `ok`, or the error.")
    chain: str = Field(description="The RPC node's state: `ok`, or the error.")
    clock: str = Field(
        description="The clock's state: `ok`, or how far it is behind the newest block."
    )
    signer: str = Field(description="The signing key's state: `ok`, or the error.")
    registered: bool = Field(
        description="Whether this reporter's signing address is in the on-chain set of reporters."
    )
    reporter: Account | None
    transmitter: Account = Field(
        description="The account that sends transactions and pays for gas."
    )
    block_number: int | None
    now: int | None = Field(description="The reporter's clock, Unix seconds.")
    rules: list[RulesVersion] = Field(
        description="The versions of the measurement rules that this reporter knows."
    )


class BatchIds(Model):
    batch_ids: list[Hash] = Field(
        description="The ids of the sample batches of all requested clusters."
    )


class ShardRoots(Model):
    clusters: dict[str, dict[str, Hash]] = Field(
        description="The Merkle roots of the samples, by cluster id and shard number. A shard is a"
        " group of agents; empty shards are left out."
    )


class SignedRootModel(Model):
    root: Hash
    round: int
    signature: str


class SignedRoots(Model):
    signatures: list[SignedRootModel]


class ClaimModel(Model):
    """A report with one reporter's signature; the arguments of `MetricsOracle.postReport`."""

    reporter_set_id: int
    epoch: int = Field(description="The hour, as a number of hours since 1970.")
    round: int
    root: Hash
    figures: list[Digits] = Field(
        description="Each cluster's metrics, packed into one integer as in ClusterFigures.sol,"
        " sorted by cluster id."
    )
    signature: str


class Claims(Model):
    claims: list[ClaimModel]


class EquivocationModel(Model):
    """Two different reports of a cluster that one reporter signed in one round; the arguments of
    `ReporterRegistry.proveEquivocation`."""

    reporter: Account
    cluster_id: int
    first: ClaimModel
    second: ClaimModel
    first_index: int = Field(
        description="The cluster's position in the `figures` list of the first conflicting report."
    )
    second_index: int = Field(
        description="The cluster's position in the `figures` list of the second conflicting report."
    )


class Equivocations(Model):
    equivocations: list[EquivocationModel]


class ProposalAnswer(Model):
    reporter: Account
    signature: str = Field(
        description="The EIP-712 signature of the report, 65 bytes; see IMetricsOracle."
    )


class LeaseStatementModel(Model):
    """This reporter's signed statement of how much leased GPU time was not delivered."""

    lease_id: int
    from_epoch: int = Field(description="The lease's first unsettled hour, in hours since 1970.")
    until_epoch: int = Field(
        description="The end of the statement's period (exclusive), in hours since 1970."
    )
    missing_gpu_seconds: int = Field(description="The leased GPU-seconds that were not delivered.")
    reporter: Account
    signature: str = Field(description="The reporter's signature, as 65 bytes: r, s and v.")
