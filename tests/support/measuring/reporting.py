"""Runs reporters as real processes, with a real chain and database. The test plays the agents.

A `ChainState` is a saved chain state with deployed contracts, two live clusters and registered
reporters. Each test module runs a `ReporterNetwork` on a copy of it: the chain and reporters,
which tests can control.
"""

import asyncio
import os
import secrets
import shutil
import signal
import sys
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any

import httpx

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ClusterRegistry, MetricsOracle
from rackstream.chain.views import MeterReading
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import Eip712Domain, agent_domain
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start, epoch_window_ms
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.rules import DEFAULT_SWITCH_OVERS
from rackstream.domain.telemetry.sample_tree import cluster_root, counted_samples, shard_roots
from rackstream.domain.telemetry.samples import Sample, SampleBatch, SignedBatch, sign_batch
from rackstream.domain.types import (
    LOCAL_CHAIN_ID,
    STILL_IN_SERVICE_MS,
    Address,
    ClusterId,
    Digest,
    EnergySource,
    Epoch,
)
from rackstream.kit.processes import Program, service_environment
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import Anvil, RpcRefused, rpc
from rackstream.simulate.localnet.dev_accounts import Account
from tests.support.servers.forked import ForkedProgram
from tests.support.servers.ports import standing_ports

ROOT = Path(__file__).resolve().parents[3]

GENESIS = 472_222 * 3_600
"""The time of the first block; the clusters go live within the hour."""

FIRST_EPOCH = Epoch(472_223)
CLUSTER, SECOND_CLUSTER = ClusterId(1), ClusterId(2)
AGENTS = dev_accounts.agents(3)
INTERVAL_MS = 60_000
GPUS_PER_AGENT = 4
WATTS = 300
BUSY_BPS = 8_000

PATIENCE_SECONDS = 90.0

EARLIER_DEPLOYMENT = ",".join(f"{n}={epoch}" for n, epoch in DEFAULT_SWITCH_OVERS.items())
"""The switch-overs of a record without a schedule: version 1 applies on a stage."""


def gpu_set(cluster_id: ClusterId, agents: Sequence[Account]) -> GpuSet:
    """Four GPUs for each agent, in service from the first epoch, sampled every minute."""
    return GpuSet(
        cluster_id,
        (
            GpuRecord(
                uuid=f"GPU-{cluster_id}-{agent.name}-{number}",
                agent=agent.address,
                from_ms=epoch_start(FIRST_EPOCH) * 1_000,
                until_ms=STILL_IN_SERVICE_MS,
                sample_interval_ms=INTERVAL_MS,
            )
            for agent in agents
            for number in range(GPUS_PER_AGENT)
        ),
    )


GPU_SETS = {
    CLUSTER: gpu_set(CLUSTER, AGENTS[:2]),
    SECOND_CLUSTER: gpu_set(SECOND_CLUSTER, AGENTS[2:]),
}


@dataclass(frozen=True)
class ChainState:
    """A saved chain state with its deployment record."""

    state: Path
    deployments: Path
    oracle: Address
    newest_time: int
    gpu_sets: Mapping[ClusterId, GpuSet]

    @property
    def domain(self) -> Eip712Domain:
        """The EIP-712 domain of the agents' signatures."""
        return agent_domain(LOCAL_CHAIN_ID, self.oracle)


def samples_of(
    agent: Account, cluster_id: ClusterId, start_ms: int, end_ms: int, *, busy_bps: int = BUSY_BPS
) -> list[Sample]:
    """One sample per minute for each of the agent's GPUs; 300 W, all busy time is billable."""
    return [
        Sample(gpu.gpu_id, at_ms, busy_bps, busy_bps, WATTS * (at_ms % 10**12), 0)
        for gpu in GPU_SETS[cluster_id].agent_gpus(agent.address)
        for at_ms in range(start_ms, end_ms, INTERVAL_MS)
    ]


def batch_of(
    chain_state: ChainState,
    agent: Account,
    sequence: int,
    samples: Iterable[Sample],
    through_ms: int,
    cluster_id: ClusterId = CLUSTER,
) -> SignedBatch:
    """A batch as the agent would send it."""
    batch = SampleBatch.of(
        cluster_id, agent.address, sequence, through_ms, EnergySource.METERED, samples
    )
    return sign_batch(batch, agent.signer, chain_state.domain)


def epoch_batches(
    chain_state: ChainState, epoch: Epoch, agents: Sequence[Account] = AGENTS
) -> list[SignedBatch]:
    """One batch per agent with a whole epoch; the sequence number is the number of the epoch."""
    start_ms, end_ms = epoch_start(epoch) * 1_000, epoch_end(epoch) * 1_000
    batches = []
    for agent in agents:
        cluster_id = SECOND_CLUSTER if agent in AGENTS[2:] else CLUSTER
        samples = samples_of(agent, cluster_id, start_ms, end_ms)
        sequence = epoch - FIRST_EPOCH + 1
        batches.append(batch_of(chain_state, agent, sequence, samples, end_ms, cluster_id))
    return batches


def sample_root_of(gpus: GpuSet, epoch: Epoch, samples: Iterable[Sample]) -> Digest:
    """The root of a report on a stage, by the plain definition of the tree."""
    roster = Roster.of(gpus)
    counted = counted_samples(roster, samples, *epoch_window_ms(epoch))
    return cluster_root(shard_roots(roster, counted).values())


class ReporterProcess:
    """A process of `rackstream oracle` with its own key, port and database."""

    def __init__(self, account: Account, port: int, environment: dict[str, str], log: Path) -> None:
        self.account = account
        self.url = f"http://127.0.0.1:{port}"
        self.environment = environment
        self.python = sys.executable
        self._log = log
        self._program = self._of("rackstream.oracle")

    def start(self) -> None:
        """Start it without waiting."""
        self._program = self._of("rackstream.oracle")
        self._program.launch()

    def start_lying(self, lie: str) -> None:
        """Start a malicious reporter with the same key instead; see liar.py."""
        self._program = self._of("tests.support.measuring.liar", RACKSTREAM_LIE=lie)
        self._program.launch()

    def start_previous_release(self) -> None:
        """Start a reporter without the newer rules; see previous_release.py."""
        self._program = self._of("tests.support.measuring.previous_release")
        self._program.launch()

    def start_command(self, *arguments: str) -> None:
        """Start `rackstream oracle` with these arguments instead."""
        self._program = self._of("rackstream.oracle", *arguments)
        self._program.launch()

    def kill(self) -> None:
        """Kill it with SIGKILL."""
        if self._program.pid is not None:
            os.kill(self._program.pid, signal.SIGKILL)
        self._program.stop()

    def end(self) -> int:
        """Stop it with SIGTERM; returns its exit status."""
        assert self._program.pid is not None
        os.kill(self._program.pid, signal.SIGTERM)
        return self.ended()

    def ended(self) -> int:
        """Wait until it exits; returns its exit status."""
        assert self._program._process is not None
        return self._program._process.wait(PATIENCE_SECONDS)

    def set(self, **environment: str | None) -> None:
        """Change its environment for the next start; None removes a variable."""
        for name, value in environment.items():
            self.environment.pop(name, None)
            if value is not None:
                self.environment[name] = value

    @property
    def is_alive(self) -> bool:
        return self._program.is_alive()

    @property
    def status(self) -> int | None:
        """Its exit status; None if it runs or was stopped by the test."""
        process = self._program._process
        return None if process is None else process.poll()

    def log(self) -> str:
        return self._log.read_text(errors="replace") if self._log.exists() else ""

    def _of(self, module: str, *arguments: str, **environment: str) -> Program:
        return ForkedProgram(
            self.account.name,
            [self.python, "-m", module, *arguments],
            self.environment | environment,
            self._log,
            lambda: True,
            directory=ROOT,
        )


@dataclass
class ReporterNetwork:
    """A chain, a database server and reporters, for one test module."""

    stage: ChainState
    anvil: Anvil
    folder: Path
    database_url: Callable[[str], str]
    reporters: list[ReporterProcess] = field(default_factory=list)
    switch_overs: str = ""
    """The setting of reporters that are added; default: the schedule in the stage's record."""
    _client: ChainClient | None = None
    _http: httpx.AsyncClient = field(default_factory=httpx.AsyncClient)

    @classmethod
    def on(
        cls, chain_state: ChainState, folder: Path, database_url: Callable[[str], str]
    ) -> ReporterNetwork:
        """A running chain on a copy of the stage, without reporters."""
        state = folder / "anvil.json"
        shutil.copyfile(chain_state.state, state)
        (port,) = standing_ports(1)
        anvil = Anvil(port, state, folder / "anvil.log", genesis_time=chain_state.newest_time)
        anvil.start()
        return cls(chain_state, anvil, folder, database_url)

    def add_reporters(
        self,
        accounts: Sequence[Account] = dev_accounts.REPORTERS,
        urls: dict[Address, str] | None = None,
    ) -> None:
        """Start a reporter for each account. `urls`: additional peers that the test plays."""
        self.prepare_reporters(accounts, urls)
        for reporter in self.reporters:
            reporter.start()

    def prepare_reporters(
        self,
        accounts: Sequence[Account] = dev_accounts.REPORTERS,
        urls: dict[Address, str] | None = None,
    ) -> None:
        """As `add_reporters`, without starting them."""
        ports = standing_ports(len(accounts))
        peers = {
            account.address: f"http://127.0.0.1:{port}"
            for account, port in zip(accounts, ports, strict=True)
        } | (urls or {})
        for account, port in zip(accounts, ports, strict=True):
            environment = service_environment(
                RACKSTREAM_CHAIN_ID=str(LOCAL_CHAIN_ID),
                RACKSTREAM_RPC_URL=self.anvil.url,
                RACKSTREAM_CLOCK="chain",
                RACKSTREAM_ORACLE_KEY="0x" + account.key.hex(),
                RACKSTREAM_ORACLE_DEPLOYMENTS_DIR=str(self.stage.deployments),
                RACKSTREAM_ORACLE_DATABASE_URL=self.database_url(account.name.replace("-", "_")),
                RACKSTREAM_ORACLE_PORT=str(port),
                RACKSTREAM_ORACLE_PEERS=",".join(
                    f"{address}={url}"
                    for address, url in peers.items()
                    if address != account.address
                ),
                RACKSTREAM_ORACLE_SWITCH_OVERS=self.switch_overs,
                RACKSTREAM_ORACLE_POLL_MS="150",
                RACKSTREAM_ORACLE_PEER_TIMEOUT_S="5",
            )
            process = ReporterProcess(
                account, port, environment, self.folder / f"{account.name}.log"
            )
            self.reporters.append(process)

    async def up(
        self,
        accounts: Sequence[Account] = dev_accounts.REPORTERS,
        urls: dict[Address, str] | None = None,
    ) -> None:
        """Start reporters, wait until they are ready, and submit the GPU manifests."""
        self.add_reporters(accounts, urls)
        await self.ready()
        await self.give_manifests()

    async def ready(self, reporters: Sequence[ReporterProcess] | None = None) -> None:
        """Wait until the reporters are ready; default: all."""
        for reporter in reporters or self.reporters:
            await self.until(partial(self.is_ready, reporter), "ready")

    async def is_ready(self, reporter: ReporterProcess) -> bool:
        return (await self.get(reporter, "/readyz")).status_code == httpx.codes.OK

    async def give_manifests(self, reporters: Sequence[ReporterProcess] | None = None) -> None:
        for reporter in reporters or self.reporters:
            for cluster_id, gpus in self.stage.gpu_sets.items():
                answer = await self.put_gpus(reporter, cluster_id, gpus.to_manifest())
                assert answer.status_code == httpx.codes.OK, answer.text

    async def post(self, reporter: ReporterProcess, body: bytes) -> httpx.Response:
        return await self._http.post(reporter.url + "/v1/samples", content=body)

    async def propose(self, reporter: ReporterProcess, body: bytes) -> httpx.Response:
        return await self._http.post(reporter.url + "/v1/peer/proposals", content=body)

    async def put_gpus(
        self, reporter: ReporterProcess, cluster_id: ClusterId, manifest: str | bytes
    ) -> httpx.Response:
        url = f"{reporter.url}/v1/clusters/{cluster_id}/gpus"
        return await self._http.put(url, content=manifest)

    async def get(self, reporter: ReporterProcess, path: str, **parameters: Any) -> httpx.Response:
        """The response; status 599 if there was none."""
        try:
            return await self._http.get(reporter.url + path, params=parameters or None)
        except httpx.HTTPError as error:
            return httpx.Response(599, text=repr(error))

    async def send(
        self, batches: Sequence[SignedBatch], reporters: Sequence[ReporterProcess] | None = None
    ) -> None:
        """Send batches to the reporters, as an agent does; default: all that run."""
        targets = reporters or [one for one in self.reporters if one.is_alive]
        taken: set[bytes] = set()

        async def deliver(reporter: ReporterProcess, body: bytes) -> None:
            async def is_taken() -> bool:
                try:
                    answer = await self.post(reporter, body)
                except httpx.HTTPError:
                    return False
                if answer.status_code == httpx.codes.OK:
                    taken.add(body)
                elif answer.status_code != httpx.codes.SERVICE_UNAVAILABLE:
                    # The other reporters were quicker, and have already reported the hour.
                    assert answer.json()["code"] == "backdated", answer.text
                return answer.status_code != httpx.codes.SERVICE_UNAVAILABLE

            await self.until(is_taken, "batch taken")

        bodies = [batch.to_json() for batch in batches]
        await asyncio.gather(*(deliver(one, body) for one in targets for body in bodies))
        assert not targets or taken == set(bodies), "no reporter has taken a batch"

    async def move_to(self, at: int) -> None:
        """Mine a block at the time `at`, unless the newest one is later."""
        newest = await asyncio.to_thread(
            rpc, self.anvil.port, "eth_getBlockByNumber", "latest", False
        )
        if int(newest["timestamp"], 16) < at:
            try:
                await asyncio.to_thread(rpc, self.anvil.port, "evm_setNextBlockTimestamp", at)
            except RpcRefused as refusal:
                # A transaction can be mined in between.
                if "lower than previous block" not in str(refusal):
                    raise
            await asyncio.to_thread(rpc, self.anvil.port, "evm_mine")

    async def set_dispute_window(self, seconds: int) -> None:
        """Set the dispute window for figures that are posted from now on."""
        call = self.oracle.encode("setDisputeWindow", seconds)
        await self._transact(dev_accounts.ADMIN, self.stage.oracle, call)

        async def is_set() -> bool:
            return await self.oracle.dispute_window_seconds() == seconds

        await self.until(is_set, f"a window of {seconds} s")

    async def schedule_gpu_set(self, cluster_id: ClusterId, root: bytes, from_epoch: int) -> None:
        """Schedule a specification that differs from today's in its GPUs."""
        deployment = deployments.load(self.stage.deployments, LOCAL_CHAIN_ID)
        registry = ClusterRegistry(self.client, deployment.address_of("ClusterRegistry"))
        spec, _ = await registry.read_all("specAt", cluster_id, from_epoch)
        changed = (*spec[:2], root, *spec[3:])
        call = registry.encode("scheduleSpec", cluster_id, from_epoch, changed)
        await self._transact(dev_accounts.ISSUER, registry.address, call)

        async def is_scheduled() -> bool:
            return await registry.scheduled_spec(cluster_id) is not None

        await self.until(is_scheduled, "a scheduled specification")

    async def _transact(self, sender: int, to: Address, call: bytes) -> None:
        transaction = {"from": Account(sender, "sender").address, "to": to, "data": to_hex(call)}
        await asyncio.to_thread(rpc, self.anvil.port, "eth_sendTransaction", transaction)

    async def posted(self, cluster_id: ClusterId = CLUSTER) -> tuple[Epoch, int]:
        """Let a cluster's next epoch pass and wait for its report. Returns the epoch and the end of
        its dispute window."""
        epoch = Epoch(await self.oracle.next_epoch(cluster_id))
        await self.measure(epoch)

        async def is_posted() -> bool:
            return await self.oracle.next_epoch(cluster_id) == epoch + 1

        await self.until(is_posted, f"epoch {epoch} posted")
        (report,) = await self.reports(epoch)
        return epoch, report["finalAt"]

    async def measure(
        self, epoch: Epoch, reporters: Sequence[ReporterProcess] | None = None
    ) -> None:
        """Let `epoch` pass, and send its samples."""
        await self.move_to(epoch_end(epoch))
        await self.send(epoch_batches(self.stage, epoch), reporters)

    @property
    def client(self) -> ChainClient:
        if self._client is None:
            self._client = ChainClient(self.anvil.url, chain_id=LOCAL_CHAIN_ID, timeout_seconds=5)
        return self._client

    @property
    def oracle(self) -> MetricsOracle:
        return MetricsOracle(self.client, self.stage.oracle)

    async def reading(self, cluster_id: ClusterId = CLUSTER) -> MeterReading:
        return await self.oracle.reading(cluster_id)

    async def reported(
        self, epoch: Epoch, cluster_id: ClusterId = CLUSTER, seconds: float = PATIENCE_SECONDS
    ) -> MeterReading:
        """Wait until `epoch` is on chain; returns the meters."""

        async def is_there() -> bool:
            try:
                return (await self.reading(cluster_id)).epoch >= epoch
            except Exception:  # noqa: BLE001 - the test can stop the node temporarily
                return False

        await self.until(is_there, f"epoch {epoch} of cluster {cluster_id} on chain", seconds)
        return await self.reading(cluster_id)

    async def reports(self, epoch: Epoch) -> list[dict[str, Any]]:
        """All reports of `epoch` on chain."""
        events = await self.oracle.events(["ReportPosted"], from_block=0)
        return [event.fields for event in events if event.fields["epoch"] == epoch]

    async def until(
        self,
        condition: Callable[[], Awaitable[bool]],
        what: str,
        seconds: float = PATIENCE_SECONDS,
    ) -> None:
        """Wait for a condition. A failure shows the end of the reporters' logs."""
        deadline = time.monotonic() + seconds
        while not await condition():
            if time.monotonic() > deadline:
                raise AssertionError(f"not within {seconds} s: {what}\n{self.log_tails()}")
            await asyncio.sleep(0.1)

    def log_tails(self, lines: int = 8) -> str:
        """The last lines of each reporter's log, without HTTP requests."""
        said = {
            one.account.name: [
                line for line in one.log().splitlines() if '"event": "request"' not in line
            ]
            for one in self.reporters
        }
        return "\n".join(
            "\n".join([f"--- {name}", *of_one[-lines:]]) for name, of_one in said.items()
        )

    async def close(self) -> None:
        await self._http.aclose()
        if self._client is not None:
            await self._client.close()
        for reporter in self.reporters:
            reporter.kill()
        self.anvil.stop()


def proposer(epoch: Epoch, round_: int = 0) -> int:
    """The index of the reporter whose turn it is."""
    return (epoch + round_) % len(dev_accounts.REPORTERS)


@asynccontextmanager
async def opened(
    chain_state: ChainState, postgres: EmbeddedPostgres, folder: Path, *, is_migrated: bool = True
) -> AsyncIterator[ReporterNetwork]:
    """A world without reporters, with its own databases; always closed at the end."""
    prefix = f"w{secrets.token_hex(4)}_"
    url_of = postgres.migrated_url if is_migrated else postgres.url
    network = ReporterNetwork.on(chain_state, folder, lambda name: url_of(prefix + name))
    try:
        yield network
    finally:
        await network.close()
