"""Runs the demo.

1. Read the traces. Invalid files are refused before anything is started.
2. Start anvil and PostgreSQL, offer a cluster's shares and take it live.
3. Start reporters, agents, a model server and a gateway. Replay the traces epoch by epoch. Then
   advance the time until all of the holders' income has been paid out.
4. Check the equations, stop all processes, write the result files, and print an overview.

The exit status is 0 if all equations hold, and 1 if one fails or a process keeps dying. It is 2 for
invalid input, and 130 after an interrupt.
"""

import gc
import time
from collections.abc import Iterator
from concurrent.futures import Executor, ThreadPoolExecutor
from contextlib import aclosing, contextmanager
from dataclasses import dataclass, replace
from functools import partial
from importlib import import_module
from pathlib import Path

import uvloop
from rich.console import Console
from rich.markup import escape

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.domain.errors import TableRefused
from rackstream.domain.formatting import percent, whole_dollars
from rackstream.domain.payments.prices import Price
from rackstream.domain.revenue.payment_trace import PaymentTrace
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.host.machine.postgres import Postgres
from rackstream.kit.deployment.anvil_installation import ensure_anvil
from rackstream.kit.processes import (
    Supervisor,
    free_ports,
    run_stopped_by_signals,
)
from rackstream.oracle.audit.payment_tracer import PaymentTracer
from rackstream.oracle.recordings.files import load_llm_trace, save_parsed
from rackstream.oracle.recordings.gpu_trace import Trace
from rackstream.simulate.demo.equations import Ending, ending_of, equations_of
from rackstream.simulate.demo.expected_figures import busy_gpu_seconds, expected_figures, last_epoch
from rackstream.simulate.demo.market import BUYER, TRADED_SHARES, DemoMarket, leased_gpus
from rackstream.simulate.demo.overview import print_overview
from rackstream.simulate.demo.progress import ProgressDisplay, long_command
from rackstream.simulate.demo.report import DemoResult, print_report, write_report, write_summary
from rackstream.simulate.demo.scenario import (
    CONFIRMATIONS,
    RUN_OUT_SECONDS,
    DemoScenario,
    ScenarioFailure,
    Snapshot,
)
from rackstream.simulate.demo.share_loan import LENDER, DemoShareLoan, lender_funds_usd6
from rackstream.simulate.demo.wholesale import DemoWholesale
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import IDLE_WATTS, MAX_WATTS, PRICE, LocalCluster
from rackstream.simulate.localnet.customers.fast_transport import FastTransport
from rackstream.simulate.localnet.customers.inference import InferenceCustomers
from rackstream.simulate.localnet.customers.request_plan import plan_requests
from rackstream.simulate.localnet.customers.wholesale import WHOLESALE_PRICE
from rackstream.simulate.localnet.journaled_anvil import JournaledAnvil
from rackstream.simulate.localnet.launcher import Launcher
from rackstream.simulate.localnet.local_financing import OFFERING_SECONDS
from rackstream.simulate.localnet.services import (
    DATABASES,
    GatewayOptions,
    ServiceProcesses,
    migrate,
)
from rackstream.simulate.localnet.setup import first_cluster
from rackstream.simulate.localnet.setup.actors import actors_on
from rackstream.simulate.localnet.setup.first_cluster import Recording
from rackstream.simulate.localnet.workspace import Workspace, claimed, clear, clearing

SET_UP_SECONDS = 1_800
"""The chain time allowed for the set-up, besides the offering. It must be less than an hour."""

SERVICE_POLL_MS = 40
"""The gateway waits this long before it settles x402 payments, which delays every hour."""
REPORTER_POLL_MS = 5_000
"""Reporters hardly need to poll: batches, proposals and requests make them read the chain."""
AGENT_POLL_MS = 15
"""Each hour's report waits until the agents have seen the clock's jump."""
COLLECT_SECONDS = 0.25

_GPUS_OF_ONE_AGENT = 64
"""A cluster of up to this size gets one agent: each agent's batches cost the reporters time."""


@dataclass(frozen=True)
class DemoOptions:
    """The options of `rackstream demo`.

    Attributes:
        trace, requests: Files with GPU telemetry and with requests. None selects synthetic data.
        epochs: Maximum number of replayed epochs.
        an_hour: Average number of requests per epoch.
        price_usd6: Price of a busy leased GPU-hour, in 10⁻⁶ dollars.
        rent_usd6: Price of a leased GPU-hour, busy or not. If set, the GPUs are leased through the
            on-chain market, and this price replaces `price_usd6`.
        has_wholesale: Whether a wholesale customer buys the tokens of most GPUs.
    """

    trace: Path | None
    requests: Path | None
    epochs: int | None
    an_hour: int
    price_usd6: int
    rent_usd6: int | None
    has_wholesale: bool
    trace_layout: Layout = NO_LAYOUT
    requests_layout: Layout = NO_LAYOUT

    @property
    def token_price(self) -> Price:
        """The gateway's price."""
        return WHOLESALE_PRICE if self.has_wholesale else PRICE


def run(options: DemoOptions, launcher: Launcher, output: Path, *, is_full: bool) -> int:
    """Run the demo and return its exit status. With `is_full`, print all tables too."""
    console = Console()
    workspace = Workspace(output.resolve())
    display = ProgressDisplay(console)
    try:
        with long_command(), claimed(workspace), display.progress:
            clear(workspace.logs)
            with (
                clearing(workspace.state),
                ThreadPoolExecutor(1) as meanwhile,
                Supervisor(display.say) as supervisor,
            ):
                result = _Run(options, workspace, supervisor, display).run(launcher, meanwhile)
                # The files are written while the last processes stop.
                writing = meanwhile.submit(_write_files, result, output)
            files = writing.result()
    except _Refused as refusal:
        errors = Console(stderr=True, soft_wrap=True)
        errors.print(escape(str(refusal)), style="bold red", highlight=False)
        return 2
    if is_full:
        print_report(result, console)
    print_overview(result, files, console)
    # This saves a slow garbage collection when Python exits.
    gc.freeze()
    return 0 if result.succeeded else 1


class _Refused(Exception):
    """A trace is invalid; the message names the file."""


@contextmanager
def _named(path: Path | None) -> Iterator[None]:
    try:
        yield
    except TableRefused as refusal:
        raise _Refused(f"{path}: {refusal}") from refusal


class _Run:
    """One run of the demo. Creating it reads the traces and starts the chain."""

    def __init__(
        self,
        options: DemoOptions,
        workspace: Workspace,
        supervisor: Supervisor,
        display: ProgressDisplay,
    ) -> None:
        self._options = options
        self._workspace = workspace
        self._supervisor = supervisor
        self._display = display
        self._started = time.monotonic()
        self._records = workspace.state / "deployments"
        task = display.task("reading the traces", 2)
        with _named(options.trace):
            self._recording = Recording.load(options.trace, options.trace_layout, is_repeated=False)
        trace = self._recording.trace
        if len(trace.series) <= _GPUS_OF_ONE_AGENT:
            self._recording = replace(self._recording, max_agents=1)
        display.step(task, f"{len(trace.series):,} GPUs, {trace.samples:,} samples")
        self._anchor = _anchor(trace)
        first = self._anchor // EPOCH_SECONDS
        self._all_epochs = range(first, last_epoch(trace, first) + 1)
        self._epochs = self._all_epochs[: options.epochs]
        with _named(options.requests):
            requests = load_llm_trace(options.requests, options.requests_layout)
            self._plan = plan_requests(requests, len(self._epochs), options.an_hour)
        display.step(task, f"{len(trace.series):,} GPUs, {len(self._plan.requests):,} requests")

        task = display.task("starting the chain", 1)
        ensure_anvil(display.say)
        self._anvil = JournaledAnvil(
            free_ports(1)[0],
            workspace.state / "anvil.json",
            workspace.logs / "anvil.log",
            genesis_time=self._anchor - SET_UP_SECONDS - OFFERING_SECONDS,
            confirmations=CONFIRMATIONS,
        )
        self._anvil.start()
        supervisor.add(self._anvil)
        display.step(task, "anvil")
        port, upstream_port = free_ports(2)
        fleet = workspace.state / "fleet.json"
        self._gateway = GatewayOptions(
            port,
            upstream_port,
            fleet,
            confirmations=CONFIRMATIONS,
            collect_seconds=COLLECT_SECONDS,
        )

    def run(self, launcher: Launcher, meanwhile: Executor) -> DemoResult:
        workspace = self._workspace
        trace = self._recording.trace
        epochs = self._epochs
        postgres = Postgres(workspace.state / "postgres")
        migration = partial(migrate, launcher, workspace.logs)
        with postgres.starting(self._supervisor, DATABASES, migration, is_disposable=True):
            opened = run_stopped_by_signals(self._open())
        stack = ServiceProcesses(
            self._supervisor,
            launcher,
            workspace,
            rpc_url=self._anvil.url,
            deployments=self._records,
            reporter_ports=free_ports(len(dev_accounts.REPORTERS)),
            database_url=postgres.url,
            poll_ms=SERVICE_POLL_MS,
            reporter_poll_ms=REPORTER_POLL_MS,
            agent_poll_ms=AGENT_POLL_MS,
        )
        self._start_services(stack, opened)
        # One core is idle in the first hour, while the agents start.
        expected = meanwhile.submit(
            expected_figures, trace, epochs[0], len(epochs), IDLE_WATTS, MAX_WATTS
        )
        # These objects live until the end, so the garbage collector can skip them.
        gc.freeze()
        performance = self._perform(stack, opened, meanwhile)
        scenario, end, way = run_stopped_by_signals(performance, uvloop.new_event_loop)
        return DemoResult(
            scenario=scenario,
            trace=trace,
            skipped_epochs=len(self._all_epochs) - len(epochs),
            end=end,
            equations=equations_of(scenario, end, expected.result()),
            way=way,
            restarts=dict(self._supervisor.restarts),
            seconds=time.monotonic() - self._started,
        )

    async def _open(self) -> LocalCluster:
        ends_at = self._epochs.stop * EPOCH_SECONDS
        task = self._display.task("setting the cluster up", first_cluster.STEPS)
        async with actors_on(self._anvil, self._supervisor, self._records) as actors:
            opened = await first_cluster.open_cluster(
                actors,
                self._recording,
                self._gateway,
                anchor_ms=self._anchor * 1_000,
                until_ms=ends_at * 1_000,
                # The deadline is before the demo ends, so that GPUs that never pass are refunded.
                deliver_by=ends_at + RUN_OUT_SECONDS // 2,
                token_price=self._options.token_price,
                on_step=partial(self._display.step, task),
            )
            if self._options.rent_usd6 is not None:
                assert opened.financing is not None, "the demo's cluster is offered"
                price_usd6 = opened.financing.terms.price_usd6
                await actors.fund(BUYER, TRADED_SHARES * price_usd6)
                await actors.fund(LENDER, lender_funds_usd6(price_usd6))
        self._display.step(task, f"cluster {opened.cluster_id} is Live", advance=0)
        if opened.first_epoch != self._epochs[0]:
            raise ScenarioFailure(
                "the cluster went live too late for the trace's first hour (epoch"
                f" {opened.first_epoch} instead of {self._epochs[0]}): setting up took more than"
                f" {SET_UP_SECONDS // 60} minutes of the chain's time"
            )
        self._anvil.checkpoint()
        return opened

    def _start_services(self, stack: ServiceProcesses, opened: LocalCluster) -> None:
        display = self._display
        parsed = save_parsed(self._recording.trace, self._workspace.state)
        telemetry = replace(self._recording.telemetry(opened), trace=parsed)
        task = display.task("starting the services", 3)
        with stack.starting_gateway(self._gateway, None):
            stack.start_reporters()
            display.step(task, f"{len(stack.reporters)} reporters")
            stack.start_agents(telemetry)
            display.step(task, f"agents for {len(telemetry.gpus):,} GPUs")
        display.step(task, "reporters, agents and gateway")

    async def _perform(
        self, stack: ServiceProcesses, opened: LocalCluster, meanwhile: Executor
    ) -> tuple[DemoScenario, Ending, PaymentTrace]:
        display = self._display
        trace = self._recording.trace
        has_wholesale = self._options.has_wholesale
        price = self._options.token_price
        leases = leased_gpus(trace, opened.term("gpuCount"), has_wholesale=has_wholesale)
        async with (
            actors_on(self._anvil, self._supervisor, self._records) as actors,
            AsyncLimitedClient(transport=FastTransport()) as http,
            aclosing(
                InferenceCustomers(opened, self._gateway.url, actors.chain, price)
            ) as customers,
        ):
            market = share_loan = wholesale = None
            if has_wholesale:
                leased = [gpu for lease in leases for gpu in lease]
                leased_hours = busy_gpu_seconds(trace, leased, len(self._epochs))
                wholesale = DemoWholesale(opened, actors, self._plan, leased_hours)
            if (rent_usd6 := self._options.rent_usd6) is not None:
                urls = [reporter.url for reporter in stack.reporters]
                market = DemoMarket(
                    opened=opened,
                    actors=actors,
                    trace=trace,
                    gpus=leases,
                    rent_usd6=rent_usd6,
                    http=http,
                    reporter_urls=urls,
                )
                await market.rent(len(self._epochs))
                share_loan = DemoShareLoan(opened, actors)
            replaying = display.task("replaying, hour by hour", len(self._epochs))

            def on_epoch(snapshot: Snapshot) -> None:
                display.step(replaying, _note(snapshot))
                if snapshot.epoch == self._epochs[-1] - 1:
                    # One core is idle at the end, while the gateway finishes its payments.
                    meanwhile.submit(import_module, "matplotlib.figure")

            scenario = DemoScenario(
                opened=opened,
                chain=actors.chain,
                customers=customers,
                plan=self._plan,
                price_usd6=self._options.price_usd6,
                market=market,
                share_loan=share_loan,
                wholesale=wholesale,
                epochs=self._epochs,
                samples=trace.samples,
                on_epoch=on_epoch,
            )
            await scenario.replay(stack.stop_measuring)
            running_out = display.task("two days without income", scenario.run_out_steps)
            await scenario.run_out(lambda: display.step(running_out))
            checking = display.task("checking against the traces", 2)
            end = await actors.chain.retry(lambda: ending_of(scenario))
            display.step(checking, "read from the chain")
            tracer = PaymentTracer(actors.platform)
            way = await actors.chain.retry(lambda: tracer.trace(end.sales.dearest))
            display.step(checking, "traced one request")
            return scenario, end, way


def _anchor(trace: Trace) -> int:
    """Choose the Unix second at which the replay starts: the latest full hour that lets the whole
    trace lie in the past."""
    length = (trace.end_ms - trace.start_ms + 999) // 1_000
    return (int(time.time()) - length) // EPOCH_SECONDS * EPOCH_SECONDS


def _note(snapshot: Snapshot) -> str:
    reading = snapshot.reading
    available = percent(reading.available_gpu_seconds, reading.contracted_gpu_seconds, decimals=1)
    return (
        f"paid {whole_dollars(snapshot.waterfall.received)},"
        f" to holders {whole_dollars(snapshot.waterfall.holders_assigned)},"
        f" available {available}"
    )


def _write_files(result: DemoResult, output: Path) -> dict[str, Path]:
    from rackstream.simulate.demo.chart import draw

    files = {
        "picture": output / "chart.png",
        "summary": output / "summary.json",
        "report": output / "report.txt",
    }
    write_summary(result, files["summary"])
    write_report(result, files["report"])
    draw(result, files["picture"])
    return files
