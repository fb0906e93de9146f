"""Settings of `rackstream agent`."""

import os
import shlex
from enum import StrEnum
from pathlib import Path
from typing import Annotated, Any, Self

from pydantic import Field, ValidationInfo, field_validator, model_validator
from pydantic_core import PydanticKnownError
from pydantic_settings import NoDecode

from rackstream.base.files.config import read_text
from rackstream.base.settings.common import (
    Account,
    ClockKind,
    DirectorySettings,
    KeySettings,
    comma_separated,
    variables,
)
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.errors import ConfigurationError, Malformed
from rackstream.domain.types import (
    LOCAL_CHAIN_ID,
    MAX_BATCH_SAMPLES,
    MAX_SAMPLE_INTERVAL_MS,
    MIN_SAMPLE_INTERVAL_MS,
    UINT32_MAX,
    UINT64_MAX,
)

DEFAULT_PEAK_WATTS = 700

_MIN_TOKEN_CHARS = 16


class BillableKind(StrEnum):
    BUSY = "busy"
    NONE = "none"


class SourceKind(StrEnum):
    NVML = "nvml"
    DCGM = "dcgm"
    AMD = "amd"
    PROMETHEUS = "prometheus"
    PUSH = "push"
    TRACE = "trace"
    SELF_MADE = "self-made"


class AgentSettings(DirectorySettings, KeySettings):
    """Samples the GPUs of one node or rack and sends signed measurements to every reporter.

    Run one agent per node or rack. Give it the key of the account that is registered for its GPUs.
    """

    model_config = variables("RACKSTREAM_AGENT_")

    reporters: Annotated[tuple[str, ...], NoDecode] = Field((), max_length=31)
    """URLs of all reporters, separated by commas. Required without PLATFORM_URL."""

    chain_id: int = Field(ge=1, le=UINT64_MAX)
    """The chain's id."""

    oracle: Account
    """Address of the MetricsOracle contract. The agent's signatures are valid only for it."""

    cluster_id: int = Field(ge=1, le=UINT32_MAX)
    """Id of the cluster to which these GPUs belong."""

    source: SourceKind
    """The source of samples: nvml (NVIDIA's library), dcgm (NVIDIA's dcgm-exporter), amd (AMD's
    Device Metrics Exporter), prometheus (the dcgm-exporters of a fleet), push (readings that your
    monitoring posts to PORT), trace (a recording) or self-made (a generated recording).
    """

    data_dir: Path
    """Folder for unsent batches (the outbox). It must survive restarts, and must not be shared."""

    clock: ClockKind = ClockKind.SYSTEM
    """The clock to use: `system` (this machine's time) or `chain` (the newest block's time)."""

    rpc_url: str | None = None
    """URL of the chain's node. It is needed only with PLATFORM_URL or with CLOCK=chain."""

    sample_interval_ms: int = Field(60_000, ge=MIN_SAMPLE_INTERVAL_MS, le=MAX_SAMPLE_INTERVAL_MS)
    """Milliseconds between samples of real GPUs. Must match the cluster's GPU manifest."""

    gpus: Annotated[tuple[str, ...], NoDecode] = ()
    """UUIDs of the GPUs to sample, separated by commas. Default: all real GPUs that are found."""

    attested: bool = False
    """Have each GPU's chip sign a proof every hour, as an attested cluster requires. Each GPU's
    name must then end in its chip's device id (PDI). The source nvml adds the id itself. With dcgm,
    list the full names in GPUS."""

    attest_command: str = "nvattest collect-evidence --format json --nonce"
    """Command that prints the chips' attestation reports. The nonce is appended as its last
    argument. No shell is used."""

    simulated_chips: str = Field("", pattern="^(G[A-Z][0-9]{3})?$")
    """Sign with simulated chips of this family, such as GH100. Only on the local chain."""

    dcgm_url: str = "http://127.0.0.1:9400/metrics"
    """URLs of the metrics of all dcgm-exporters to read, separated by commas."""

    amd_url: str = "http://127.0.0.1:5000/metrics"
    """URLs of the metrics of all AMD Device Metrics Exporters to read, separated by commas."""

    prometheus_url: str = "http://127.0.0.1:9090"
    """Base URL of the Prometheus that scrapes the dcgm-exporters."""

    prometheus_selector: str = ""
    """Labels that choose the GPUs in Prometheus, such as `cluster="a"`. Default: all."""

    prometheus_token_file: Path | None = None
    """File with a bearer token for Prometheus."""

    prometheus_tenant: str | None = None
    """The tenant in Mimir or Cortex, sent as the header X-Scope-OrgID."""

    prometheus_max_age_s: int = Field(90, ge=1, le=600)
    """A GPU is down if its last scrape is older than this, and two scrapes are missing. Set it
    above the scrape interval."""

    push_token_file: Path | None = None
    """File with the token that each post of readings must bring. Required for the source push,
    except on the local chain."""

    trace: Path | None = None
    """File with the recorded trace: CSV or .xlsx (docs/files.md)."""

    trace_layout: str = ""
    """Names the trace's columns if they are not recognised: `time=NAME,value=NAME`
    (docs/files.md)."""

    anchor_ms: int | None = Field(None, ge=0, le=2**53 - 1)
    """Time at which a trace's replay starts, in Unix milliseconds. By default, a recorded trace
    keeps its own times. The self-made trace starts now, and repeats."""

    silent_until_ms: int = Field(0, ge=0, le=2**53 - 1)
    """Skip a trace's unsent samples up to this time, in Unix milliseconds. Set it on a restart, so
    that the time in which the agent was stopped counts as downtime."""

    loop: bool = False
    """Whether to repeat the trace endlessly."""

    partition: int = Field(0, ge=0)
    """The part of the trace's GPUs that this agent replays, counted from 0."""

    partitions: int = Field(1, ge=1, le=100_000)
    """The number of parts into which the trace's GPUs are divided."""

    idle_watts: int = Field(100, ge=0, le=100_000)
    """Power of an idle GPU. Estimated power rises linearly with use, up to PEAK_WATTS. The source
    push bills this for a reading without `watts`, or nothing if it is not set."""

    peak_watts: int = Field(DEFAULT_PEAK_WATTS, ge=1, le=100_000)
    """Power of a fully used GPU, in watts. The source push refuses a reading that is above
    both 1.25 times this and 875."""

    estimates_power: bool = False
    """Whether the source push bills the busy time of a reading without `watts` at PEAK_WATTS, which
    must then be set to the power that a busy GPU really draws."""

    billable: BillableKind | None = None
    """Which GPU time counts as billable: busy (all busy time) or none. Default: busy for a trace,
    none for real GPUs."""

    max_batch_samples: int = Field(5_000, ge=1, le=MAX_BATCH_SAMPLES)
    """Maximum number of samples in a batch; a full batch is sent immediately."""

    flush_ms: int = Field(1_000, ge=0, le=60_000)
    """Milliseconds after which a batch is sent, even if it is not full."""

    poll_ms: int = Field(100, ge=10, le=60_000)
    """Milliseconds between checks for samples that are due."""

    request_timeout_s: float = Field(15.0, gt=0, le=300)
    """Timeout for requests to a reporter, in seconds."""

    retry_max_s: float = Field(30.0, gt=0, le=3_600)
    """Longest pause between attempts to send a batch to a reporter, in seconds."""

    exit_after_s: int = Field(300, ge=1, le=86_400)
    """If no GPU gives a reading for this many seconds, the agent exits with status 1, so that it
    can be restarted."""

    release_s: int = Field(20, ge=1, le=3_600)
    """On SIGUSR1, the agent lets go of the GPUs for this many seconds, so you can reset them."""

    host: str = "127.0.0.1"
    """Address on which the health endpoints listen."""

    port: int | None = Field(None, ge=1, le=65_535)
    """Port of the health endpoints `/livez` and `/readyz`, and of posted readings. By default,
    nothing is served."""

    retention_hours: int = Field(168, ge=24, le=24 * 365)
    """Hours to keep a batch that a reporter has not accepted. After that, it is dropped."""

    first_sequence: int = Field(1, ge=1, le=2**53 - 1)
    """First sequence number of a new outbox. If a reporter knows a number already, the outbox
    renumbers its batches once, from the clock."""

    @field_validator("reporters", "gpus", mode="before")
    @classmethod
    def _split(cls, value: Any) -> Any:
        return tuple(part.rstrip("/") for part in comma_separated(value))

    @property
    def attest_environment(self) -> dict[str, str]:
        """The environment for `attest_command`. It omits RACKSTREAM_ variables, which may hold
        keys."""
        return {name: it for name, it in os.environ.items() if not name.startswith("RACKSTREAM_")}

    @property
    def exporter_urls(self) -> tuple[str, ...]:
        """The URLs of the metrics exporters, used if `source` is `dcgm` or `amd`."""
        return comma_separated(self.amd_url if self.source is SourceKind.AMD else self.dcgm_url)

    @property
    def health_folder(self) -> Path:
        """The folder that keeps the GPUs' faults and energy counters across restarts."""
        return self.data_dir / "health"

    def push_token(self) -> str | None:
        """Read the token for posted readings, if one is set. Raises ConfigurationError."""
        if self.push_token_file is None:
            return None
        try:
            token = read_text(self.push_token_file).strip()
        except Malformed as error:
            raise ConfigurationError(f"the push token cannot be read: {error}") from None
        if len(token) < _MIN_TOKEN_CHARS:
            raise ConfigurationError(
                f"the token in {self.push_token_file} has {len(token)} characters, but needs at"
                f" least {_MIN_TOKEN_CHARS}: `openssl rand -hex 32` makes one",
                limit=_MIN_TOKEN_CHARS,
            )
        return token

    @field_validator("reporters")
    @classmethod
    def _urls(cls, value: tuple[str, ...], info: ValidationInfo) -> tuple[str, ...]:
        if not value and not info.data.get("platform_url"):
            raise PydanticKnownError("missing")
        for number, url in enumerate(value, start=1):
            # The error does not contain the URL, because it can have a key.
            if not url.startswith(("http://", "https://")):
                raise ValueError(f"entry {number} is not an http or https URL")
        if len(set(value)) < len(value):
            raise ValueError("the list contains a reporter twice")
        return value

    @model_validator(mode="after")
    def _fitting(self) -> Self:
        if self.clock is ClockKind.CHAIN and not self.rpc_url:
            raise ValueError(
                "reading the time from the chain requires an RPC URL: set RACKSTREAM_AGENT_RPC_URL"
            )
        if not self.reporters and not self.rpc_url:
            raise ValueError(
                "PLATFORM_URL requires an RPC URL, to verify the platform's reporters on chain:"
                " set RACKSTREAM_AGENT_RPC_URL"
            )
        if self.clock is ClockKind.CHAIN and "," in (self.rpc_url or ""):
            raise ValueError(
                "reading the time from the chain needs a single RPC URL, not a list: set"
                " RACKSTREAM_AGENT_RPC_URL to one URL"
            )
        if self.source is SourceKind.TRACE and self.trace is None:
            raise ValueError("the source `trace` requires a file: set RACKSTREAM_AGENT_TRACE")
        urls = self.exporter_urls
        if not urls or not all(url.startswith(("http://", "https://")) for url in urls):
            raise ValueError("an exporter's URL must start with http:// or https://")
        if self.partition >= self.partitions:
            raise ValueError(
                f"RACKSTREAM_AGENT_PARTITION ({self.partition}) must be less than"
                f" RACKSTREAM_AGENT_PARTITIONS ({self.partitions})"
            )
        if self.idle_watts > self.peak_watts:
            raise ValueError(
                f"the idle power of {self.idle_watts} W is above the peak power of"
                f" {self.peak_watts} W"
            )
        return self

    @model_validator(mode="after")
    def _can_take_posts(self) -> Self:
        if self.source is not SourceKind.PUSH:
            return self
        if not self.gpus or self.port is None:
            raise ValueError(
                "the source `push` needs RACKSTREAM_AGENT_GPUS and RACKSTREAM_AGENT_PORT"
            )
        if self.estimates_power and "peak_watts" not in self.model_fields_set:
            raise ValueError(
                "RACKSTREAM_AGENT_ESTIMATES_POWER needs the power of a busy GPU: set"
                " RACKSTREAM_AGENT_PEAK_WATTS"
            )
        if self.push_token_file is None and self.chain_id != LOCAL_CHAIN_ID:
            raise ValueError(
                "the source `push` needs a token: set RACKSTREAM_AGENT_PUSH_TOKEN_FILE. Without"
                " one, anybody could post false power readings"
            )
        return self

    @model_validator(mode="after")
    def _can_attest(self) -> Self:
        if self.simulated_chips and self.chain_id != LOCAL_CHAIN_ID:
            raise ValueError("simulated chips are accepted on the local chain only")
        if not self.attested:
            return self
        if not shlex.split(self.attest_command):
            raise ValueError("RACKSTREAM_AGENT_ATTEST_COMMAND is empty")
        if self.source is SourceKind.AMD:
            raise ValueError(
                "the source `amd` cannot be used with RACKSTREAM_AGENT_ATTESTED: only NVIDIA's"
                " GPUs can attest"
            )
        if self.source is SourceKind.PROMETHEUS:
            raise ValueError(
                "the source `prometheus` cannot get hardware proofs from the GPUs: an attested"
                " cluster needs an agent on each node, with the source `nvml` or `dcgm`"
            )
        lacks_names = self.source is SourceKind.DCGM and not self.gpus
        if lacks_names or not all(split_name(name).pdi for name in self.gpus):
            raise ValueError(
                "for attestation, set RACKSTREAM_AGENT_GPUS to the GPUs' full names (UUID+PDI):"
                " copy them from the manifest. With the source `nvml`, you can leave it unset"
            )
        return self
