"""Starts a local cluster's services: reporters, agents, keeper, gateway, model server, web pages.

Each service is a process with its own key. A reporter has a second key, which pays for gas. Each
reporter, keeper, gateway and web server has its own database. All services use the chain's time.
"""

import sys
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import httpx

from rackstream.base.deadline import Deadline
from rackstream.base.files.presence import is_dir
from rackstream.base.http.limited import LimitedClient
from rackstream.base.programs import PROGRAMS
from rackstream.chain.deployments import load as load_record
from rackstream.domain.errors import RackstreamError
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.kit.processes import (
    ProcessFailure,
    Program,
    Supervisor,
    free_ports,
    is_answering,
    service_environment,
)
from rackstream.own.clusters import gpu_manifests
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import (
    IDLE_WATTS,
    INFERENCE_FUNDS_USD6,
    MAX_WATTS,
)
from rackstream.simulate.localnet.customers.request_plan import MAX_TOKENS
from rackstream.simulate.localnet.dev_accounts import Account
from rackstream.simulate.localnet.launcher import Launcher, PythonProgram
from rackstream.simulate.localnet.workspace import Workspace

HOST = "127.0.0.1"

NOTHING_TO_SELL = "fleet"
"""The gateway's readiness check that fails if it has no live cluster, or no valid quote."""

_READY_PATIENCE_SECONDS = 90.0


@dataclass(frozen=True)
class Telemetry:
    """Configures a cluster's agents: their GPUs, and the trace to replay (None: a synthetic one).

    Agents send no samples from before `silent_until_ms`, which makes that period downtime. If
    `is_measured` is true, the agent reads this machine's real GPUs instead of a trace.
    """

    gpus: GpuSet
    agents: Sequence[Account]
    trace: Path | None
    anchor_ms: int
    is_repeated: bool
    idle_watts: int = IDLE_WATTS
    max_watts: int = MAX_WATTS
    silent_until_ms: int = 0
    layout: str = ""
    is_measured: bool = False
    simulated_chips: str = ""
    """The family of the simulated chips that sign for the GPUs, if the cluster is attested."""


@dataclass(frozen=True)
class WebOptions:
    """The port of the web pages, and the folder with the prospectuses."""

    port: int
    documents: Path

    @property
    def url(self) -> str:
        return f"http://{HOST}:{self.port}"

    @property
    def origins(self) -> str:
        return f"{self.url},http://localhost:{self.port}"


@dataclass(frozen=True)
class GatewayOptions:
    """Settings of the gateway and the model's server.

    Attributes:
        upstream_port: The port of the built-in n-gram model's server; None if it is not used.
        fleet: The gateway's fleet file, with the operator's signed quote and the model's server.
        confirmations: Blocks until a collection of payments is final. Must exceed the blocks
            between two node checkpoints, so that a restart cannot undo a final collection.
        collect_seconds: Time between two collections.
    """

    port: int
    upstream_port: int | None
    fleet: Path
    confirmations: int
    collect_seconds: float

    @property
    def url(self) -> str:
        return f"http://{HOST}:{self.port}"

    @property
    def upstream_url(self) -> str:
        return f"http://{HOST}:{self.upstream_port}"


@dataclass(frozen=True)
class Endpoint:
    """A reporter's accounts and port."""

    account: Account
    transmitter: Account
    port: int

    @property
    def url(self) -> str:
        return f"http://{HOST}:{self.port}"


def database_name(account: Account) -> str:
    return account.name.replace("-", "_")


DATABASES = tuple(map(database_name, (*dev_accounts.REPORTERS, dev_accounts.GATEWAY)))
"""The databases of the services that always run."""


def migrate(launcher: Launcher, logs: Path, url: str) -> None:
    """Migrate a database in a subprocess. If that fails, the service migrates its database
    itself."""
    program = PythonProgram(
        "migration",
        [sys.executable, "-m", "rackstream.simulate.localnet.migration"],
        service_environment(RACKSTREAM_DATABASE_URL=url),
        logs / "migration.log",
        lambda: True,
        launcher=launcher,
    )
    program.launch()
    deadline = Deadline(_READY_PATIENCE_SECONDS)
    while program.is_alive() and not deadline.has_passed():
        time.sleep(0.02)
    program.stop()


def readiness_failures(url: str) -> dict[str, str]:
    """Ask a reporter or gateway why it is not ready. Returns each failed check's reason."""
    try:
        with LimitedClient(trust_env=False, timeout=2) as http:
            return dict(http.get(f"{url}/readyz").json()["failures"])
    except httpx.HTTPError, ValueError, KeyError:
        return {"answer": f"{url}/readyz does not answer"}


class ServiceProcesses:
    """The services of a local chain. `supervisor` restarts those that die."""

    def __init__(
        self,
        supervisor: Supervisor,
        launcher: Launcher,
        workspace: Workspace,
        *,
        rpc_url: str,
        deployments: Path,
        reporter_ports: Sequence[int],
        database_url: Callable[[str], str],
        poll_ms: int,
        admissions_port: int | None = None,
        reporter_poll_ms: int | None = None,
        agent_poll_ms: int | None = None,
        on_wait: Callable[[str], None] = lambda _: None,
    ) -> None:
        """`database_url` returns the URL of a database by its name. `on_wait` is told, again and
        again, what a start is waiting for."""
        self.reporters = tuple(
            map(
                Endpoint,
                dev_accounts.REPORTERS,
                dev_accounts.TRANSMITTERS,
                reporter_ports,
                strict=False,
            )
        )
        self._supervisor = supervisor
        self._launcher = launcher
        self._on_wait = on_wait
        self._rpc_url = rpc_url
        self.deployments = deployments
        self._folder = workspace.state
        self._logs = workspace.logs
        self._database_url = database_url
        self._poll_ms = poll_ms
        self._reporter_poll_ms = reporter_poll_ms or poll_ms
        self._agent_poll_ms = agent_poll_ms or poll_ms
        self._programs: list[Program] = []
        self._measuring: list[Program] = []
        self._admissions_port = admissions_port or free_ports(1)[0]
        self.admissions_url = f"http://{HOST}:{self._admissions_port}"
        self.admissions_token = workspace.state / "admissions.token"

    def start_reporters(self) -> None:
        """Start the reporters, and wait until they work. Raises ProcessFailure."""
        programs = [self._reporter(endpoint) for endpoint in self.reporters]
        self._measuring += programs
        with self._starting(programs):
            for program, endpoint in zip(programs, self.reporters, strict=True):
                self._until_working(program, endpoint.url)

    @contextmanager
    def starting_gateway(
        self, gateway: GatewayOptions, web: WebOptions | None, *, must_sell: bool = True
    ) -> Iterator[None]:
        """Start the gateway, and the n-gram model's server if needed. They start up while the
        `with` block runs, and are ready when it ends. Without `must_sell`, the gateway may have
        nothing to sell."""
        programs = [self._upstream(gateway)] if gateway.upstream_port else []
        programs.append(self._gateway(gateway, web))
        with self._starting(programs):
            yield
            programs[0].wait_until_ready()
            self._until_working(programs[-1], gateway.url, () if must_sell else [NOTHING_TO_SELL])

    @contextmanager
    def starting_web(self, web: WebOptions, gateway: GatewayOptions | None) -> Iterator[None]:
        """Start the web server. It starts up while the `with` block runs, and is ready when it
        ends."""
        program = self._web(web, gateway)
        with self._starting([program]):
            yield
            program.wait_until_ready()

    def start_toy_server(self, name: str, gateway: GatewayOptions) -> None:
        self._start([self._upstream(gateway, name)])

    def start_agents(self, cluster: Telemetry) -> None:
        """Send a cluster's GPU manifest to the reporters, then start the cluster's agents."""
        for endpoint in self.reporters:
            self._give_manifest(endpoint, cluster.gpus)
        programs = [self._agent(number, cluster) for number in range(len(cluster.agents))]
        self._measuring += programs
        self._start(programs)

    def start_keeper(self, interval_seconds: int) -> None:
        """Start a keeper that distributes even tiny amounts at this interval. Raises
        ProcessFailure."""
        self._start([self._keeper(interval_seconds)])

    def start_admissions(self, web: WebOptions) -> None:
        """Start an admission service that admits everybody and gives test dollars."""
        values = {
            "DEPLOYMENTS_DIR": str(self.deployments),
            "DATABASE_URL": self._database_url("admissions"),
            "PORT": str(self._admissions_port),
            "ORIGINS": web.origins,
            "TOKEN_FILE": str(self.admissions_token),
            "ADMIT_ALL": "true",
            "FAUCET_DAY_USD": "1000000",
            "IP_APPLICATIONS": "500",
        }
        account = Account(dev_accounts.KYC_PROVIDER, "admissions")
        self._start([self._service("admissions", account, values)])

    def stop_measuring(self) -> None:
        """Stop the reporters and agents. The other services keep running."""
        self._supervisor.release(self._measuring)

    def stop(self) -> None:
        self._supervisor.release(self._programs)
        self._programs.clear()

    def _start(self, programs: Sequence[Program]) -> None:
        with self._starting(programs):
            for program in programs:
                program.wait_until_ready()

    @contextmanager
    def _starting(self, programs: Sequence[Program]) -> Iterator[None]:
        """Launch programs, let the `with` block run while they start, and then supervise them."""
        try:
            for program in programs:
                self._programs.append(program)
                program.launch()
            self._on_wait(f"waiting for {', '.join(program.name for program in programs)}")
            yield
        finally:
            # Including failed ones, so that closing the supervisor stops them.
            for program in programs:
                self._supervisor.add(program)

    def _web(self, web: WebOptions, gateway: GatewayOptions | None) -> Program:
        values = {
            "DEPLOYMENTS_DIR": str(self.deployments),
            "DATABASE_URL": self._database_url("web"),
            "REPORTERS": ",".join(endpoint.url for endpoint in self.reporters),
            "ADMISSIONS_URL": self.admissions_url,
            "HOST": HOST,
            "PORT": str(web.port),
        }
        if gateway is not None:
            values["GATEWAY_URL"] = gateway.url
        # A run that an earlier release started has no documents.
        if is_dir(web.documents):
            values["DOCUMENTS_DIR"] = str(web.documents)
        return self._service("web", None, values, f"{web.url}/livez")

    def _reporter(self, endpoint: Endpoint) -> Program:
        name = endpoint.account.name
        peers = ",".join(
            f"{other.account.address}={other.url}"
            for other in self.reporters
            if other is not endpoint
        )
        values = {
            "DEPLOYMENTS_DIR": str(self.deployments),
            "DATABASE_URL": self._database_url(database_name(endpoint.account)),
            "DATA_DIR": str(self._folder / name),
            "HOST": HOST,
            "PORT": str(endpoint.port),
            "PEERS": peers,
            "PEER_TIMEOUT_S": "120",
            "TRANSMITTER_KEY": "0x" + endpoint.transmitter.key.hex(),
            "POLL_MS": str(self._reporter_poll_ms),
            "LOG_LEVEL": "info",
        }
        # /livez is enough: after a restart the reporter itself waits for chain and database.
        return self._service("oracle", endpoint.account, values, f"{endpoint.url}/livez")

    def _agent(self, number: int, telemetry: Telemetry) -> Program:
        agent = telemetry.agents[number]
        values = {
            "REPORTERS": ",".join(endpoint.url for endpoint in self.reporters),
            "ORACLE": load_record(self.deployments, LOCAL_CHAIN_ID).address_of("MetricsOracle"),
            "CLUSTER_ID": str(telemetry.gpus.cluster_id),
            "DATA_DIR": str(self._folder / agent.name),
            "SOURCE": "self-made" if telemetry.trace is None else "trace",
            "ANCHOR_MS": str(telemetry.anchor_ms),
            "SILENT_UNTIL_MS": str(telemetry.silent_until_ms),
            "LOOP": "true" if telemetry.is_repeated else "false",
            "PARTITION": str(number),
            "PARTITIONS": str(len(telemetry.agents)),
            "IDLE_WATTS": str(telemetry.idle_watts),
            "PEAK_WATTS": str(telemetry.max_watts),
            "POLL_MS": str(self._agent_poll_ms),
            "RETRY_MAX_S": "2",
            "REQUEST_TIMEOUT_S": "120",
        }
        if telemetry.is_measured:
            values |= {"SOURCE": "nvml", "GPUS": ",".join(gpu.uuid for gpu in telemetry.gpus)}
        if telemetry.simulated_chips:
            values |= {"ATTESTED": "true", "SIMULATED_CHIPS": telemetry.simulated_chips}
        if telemetry.trace is not None:
            values["TRACE"] = str(telemetry.trace)
        if telemetry.layout:
            values["TRACE_LAYOUT"] = telemetry.layout
        # An agent has no endpoint to check. It waits for the reporters itself.
        return self._service("agent", agent, values)

    def _keeper(self, interval_seconds: int) -> Program:
        keeper = dev_accounts.KEEPER_ACCOUNT
        values = {
            "DEPLOYMENTS_DIR": str(self.deployments),
            "DATABASE_URL": self._database_url(database_name(keeper)),
            "HOST": HOST,
            "PORT": "0",
            "POLL_MS": "1000",
            "INTERVAL_S": str(interval_seconds),
            "LEAST_USD6": "1",
            "DAY_GWEI": str(10**9),
            "TURN_S": "0",
            "REPORTERS": ",".join(endpoint.url for endpoint in self.reporters),
            "LEASE_HOURS": "1",
            "SHARE_LOAN_HOURS": "1",
        }
        # It takes any free port. It waits for chain and database itself.
        return self._service("keeper", keeper, values)

    def _upstream(self, gateway: GatewayOptions, name: str = "upstream") -> Program:
        environment = service_environment(
            RACKSTREAM_NGRAM_HOST=HOST,
            RACKSTREAM_NGRAM_PORT=str(gateway.upstream_port),
            RACKSTREAM_NGRAM_CONTEXT_TOKENS=str(MAX_TOKENS),
        )
        return self._program(name, "ngram", environment, f"{gateway.upstream_url}/health")

    def _gateway(self, gateway: GatewayOptions, web: WebOptions | None) -> Program:
        values = {
            "DEPLOYMENTS_DIR": str(self.deployments),
            "DATABASE_URL": self._database_url(database_name(dev_accounts.GATEWAY)),
            "FLEET": str(gateway.fleet),
            "HOST": HOST,
            "PORT": str(gateway.port),
            "POLL_MS": str(self._poll_ms),
            # This credit is safe: no other gateway can collect these customers' balances first.
            "CREDIT_USD6": str(INFERENCE_FUNDS_USD6),
            "CONFIRMATIONS": str(gateway.confirmations),
            "COLLECT_S": str(gateway.collect_seconds),
            # A longer time would delay the detection of a frozen server.
            "CONNECT_S": "10",
            # On a busy machine, a request that is given up only adds to the load.
            "PATIENCE_S": "600",
            "SETTLE_S": "600",
            "LOG_LEVEL": "info",
        }
        if web is not None:
            values["CORS_ORIGINS"] = web.origins
        return self._service("gateway", dev_accounts.GATEWAY, values, f"{gateway.url}/livez")

    def _service(
        self, module: str, account: Account | None, values: Mapping[str, str], probe: str = ""
    ) -> Program:
        prefix = f"RACKSTREAM_{module.upper()}_"
        environment = service_environment(
            RACKSTREAM_CHAIN_ID=str(LOCAL_CHAIN_ID),
            RACKSTREAM_RPC_URL=self._rpc_url,
            RACKSTREAM_CLOCK="chain",
            **({f"{prefix}KEY": "0x" + account.key.hex()} if account else {}),
            **{f"{prefix}{name}": value for name, value in values.items()},
        )
        return self._program(account.name if account else module, module, environment, probe)

    def _program(self, name: str, module: str, environment: dict[str, str], probe: str) -> Program:
        """Describe a service's process. It counts as ready when the URL `probe` answers, or at once
        if `probe` is empty."""
        return PythonProgram(
            name,
            [sys.executable, "-m", PROGRAMS[module]],
            environment,
            self._logs / f"{name}.log",
            lambda: not probe or is_answering(probe),
            ready_seconds=90,
            directory=self._folder,
            launcher=self._launcher,
        )

    def _until_working(self, program: Program, url: str, ignored: Collection[str] = ()) -> None:
        """Wait until a service passes its readiness checks, except the `ignored` ones."""
        self._on_wait(f"waiting for {program.name}")
        program.wait_until_ready()
        deadline = Deadline(_READY_PATIENCE_SECONDS)
        while reasons := "; ".join(
            reason for check, reason in readiness_failures(url).items() if check not in ignored
        ):
            self._on_wait(f"{program.name} is not ready: {reasons}")
            program.require_alive()
            self._supervisor.check()
            if deadline.has_passed():
                raise ProcessFailure(
                    f"{program.name} was not ready within {deadline.waited_seconds:.0f} seconds:"
                    f" {reasons}\n{program.log_tail()}"
                )
            time.sleep(0.02)

    def _give_manifest(self, endpoint: Endpoint, gpus: GpuSet) -> None:
        try:
            gpu_manifests.submit(endpoint.url, gpus)
        except RackstreamError as error:
            raise ProcessFailure(f"{endpoint.account.name}: {error}") from error
