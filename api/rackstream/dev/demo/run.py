"""Runs the demo.

1. Read the traces. Invalid files are refused before anything is started.
2. Start anvil and PostgreSQL, offer a cluster's shares and take it live.
3. Start reporters, agents, a model's server and a gateway. Replay the traces epoch by epoch, then
   let the holders' stream run out.
4. Stop all processes, check the equations, write chart, summary and report, print the overview.

Exit status: 0 all equations hold, 1 an equation fails or a process keeps dying, 2 invalid input,
130 interrupted.
"""

from __future__ import annotations

import asyncio
import gc
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from importlib import import_module
from pathlib import Path

import httpx
from rich.console import Console
from rich.markup import escape

from rackstream.audit.payment_tracer import PaymentTracer
from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.dev.demo.equations import Ending, ending_of, equations_of
from rackstream.dev.demo.expected_figures import expected_figures, last_epoch
from rackstream.dev.demo.market import BUYER, TRADED_SHARES, DemoMarket
from rackstream.dev.demo.overview import print_overview
from rackstream.dev.demo.progress import ProgressDisplay, long_command
from rackstream.dev.demo.report import DemoResult, print_report, write_report, write_summary
from rackstream.dev.demo.scenario import (
    CONFIRMATIONS,
    RUN_OUT_SECONDS,
    DemoScenario,
    ScenarioFailure,
    Snapshot,
)
from rackstream.dev.demo.share_loan import LENDER, DemoShareLoan, lender_funds_usd6
from rackstream.dev.localnet import cluster_setup, dev_accounts
from rackstream.dev.localnet.anvil import Anvil
from rackstream.dev.localnet.anvil_installation import ensure_anvil
from rackstream.dev.localnet.cluster_setup import IDLE_WATTS, MAX_WATTS, LocalCluster
from rackstream.dev.localnet.customers.fast_transport import FastTransport
from rackstream.dev.localnet.customers.inference import InferenceCustomers
from rackstream.dev.localnet.customers.request_plan import MAX_TOKENS, RequestPlan, plan_requests
from rackstream.dev.localnet.journaled_anvil import JournaledAnvil
from rackstream.dev.localnet.launcher import Launcher
from rackstream.dev.localnet.local_chain import LocalChain
from rackstream.dev.localnet.local_financing import OFFERING_SECONDS
from rackstream.dev.localnet.services import (
    DATABASES,
    GatewayOptions,
    ServiceProcesses,
    Telemetry,
    migrate,
)
from rackstream.dev.localnet.setup import first_cluster
from rackstream.dev.localnet.setup.actors import actors_on
from rackstream.dev.localnet.workspace import Workspace, claimed, clear, clearing
from rackstream.domain.revenue.payment_trace import PaymentTrace
from rackstream.errors import TableRefused
from rackstream.formatting import dollars, percent
from rackstream.hosting.postgres import Postgres
from rackstream.kit.processes import (
    Supervisor,
    free_ports,
    run_stopped_by_signals,
)
from rackstream.recordings.files import load_llm_trace, load_trace
from rackstream.recordings.gpu_trace import Trace
from rackstream.recordings.synthetic import self_made_trace
from rackstream.tables.layout import NO_LAYOUT, Layout
from rackstream.types import EPOCH_SECONDS

AGENTS = 2
SET_UP_SECONDS = 1_800
"""The chain time allowed for the set-up, besides the offering. It must be less than an hour."""

SERVICE_POLL_MS = 50
COLLECT_SECONDS = 0.25


@dataclass(frozen=True)
class DemoOptions:
    """The options of `rackstream demo`.

    Attributes:
        trace, requests: Files with GPU telemetry and requests; None: synthetic ones.
        epochs: Maximum number of replayed epochs.
        an_hour: Average number of requests per epoch.
        price_usd6: Price of a busy leased GPU-hour, in 10⁻⁶ dollars.
        rent_usd6: Price of a leased GPU-hour, busy or not. Replaces `price_usd6` with the market.
    """

    trace: Path | None
    requests: Path | None
    epochs: int | None
    an_hour: int
    price_usd6: int
    rent_usd6: int | None
    trace_layout: Layout = NO_LAYOUT
    requests_layout: Layout = NO_LAYOUT


def read(trace: Path | None, layout: Layout = NO_LAYOUT) -> Trace:
    """Load the trace from a file, or return the synthetic trace. Raises TableRefused."""
    return load_trace(trace, layout) if trace is not None else self_made_trace()


def run(options: DemoOptions, launcher: Launcher, output: Path, *, is_full: bool) -> int:
    """Run the demo and return its exit status. With `is_full`, print all tables too."""
    console = Console()
    started = time.monotonic()
    try:
        with long_command():
            result = _run(options, launcher, Workspace(output.resolve()), console, started)
    except _Refused as refusal:
        Console(stderr=True).print(escape(str(refusal)), style="bold red", highlight=False)
        return 2
    _conclude(result, output, console, is_full=is_full)
    return 0 if result.succeeded else 1


class _Refused(Exception):
    """A trace is invalid; the message names the file."""


@contextmanager
def _named(path: Path | None) -> Iterator[None]:
    try:
        yield
    except TableRefused as refusal:
        raise _Refused(f"{path}: {refusal}") from refusal


def _run(
    options: DemoOptions, launcher: Launcher, workspace: Workspace, console: Console, started: float
) -> DemoResult:
    display = ProgressDisplay(console)
    with claimed(workspace), display.progress, ExitStack() as ending:
        clear(workspace.logs)
        ending.enter_context(clearing(workspace.state))
        supervisor = ending.enter_context(Supervisor(display.say))
        task = display.task("reading the traces", 2)
        with _named(options.trace):
            trace = read(options.trace, options.trace_layout)
        display.step(task, f"{len(trace.series):,} GPUs, {trace.samples:,} samples")
        anchor = _anchor(trace)
        first_epoch = anchor // EPOCH_SECONDS
        all_epochs = last_epoch(trace, first_epoch) - first_epoch + 1
        epochs = min(options.epochs or all_epochs, all_epochs)
        with _named(options.requests):
            requests = load_llm_trace(options.requests, options.requests_layout)
            plan = plan_requests(requests, epochs, options.an_hour)
        display.step(task, f"{len(trace.series):,} GPUs, {len(plan.requests):,} requests")

        task = display.task("starting the chain", 1)
        ensure_anvil(display.say)
        anvil = JournaledAnvil(
            free_ports(1)[0],
            workspace.state / "anvil.json",
            workspace.logs / "anvil.log",
            genesis_time=anchor - SET_UP_SECONDS - OFFERING_SECONDS,
            confirmations=CONFIRMATIONS,
        )
        anvil.start()
        supervisor.add(anvil)
        display.step(task, "anvil")

        gateway_port, upstream_port = free_ports(2)
        gateway = GatewayOptions(
            port=gateway_port,
            upstream_port=upstream_port,
            fleet=workspace.state / "fleet.json",
            context_tokens=MAX_TOKENS,
            confirmations=CONFIRMATIONS,
            collect_seconds=COLLECT_SECONDS,
            # This credit is safe: no other gateway can collect these customers' balances first.
            credit_usd6=cluster_setup.INFERENCE_FUNDS_USD6,
        )
        postgres = Postgres(workspace.state / "postgres")
        migration = partial(migrate, launcher, workspace.logs)
        with postgres.starting(supervisor, DATABASES, migration, is_disposable=True):
            opened = run_stopped_by_signals(
                _open(
                    trace, anvil, supervisor, anchor, epochs, workspace, gateway, display, options
                )
            )
        stack = ServiceProcesses(
            opened,
            supervisor,
            launcher,
            rpc_url=anvil.url,
            deployments=workspace.state / "deployments",
            folder=workspace.state,
            logs=workspace.logs,
            reporter_ports=free_ports(len(dev_accounts.REPORTERS)),
            database_url=postgres.url,
            poll_ms=SERVICE_POLL_MS,
        )
        # This process only waits while the services start.
        with ThreadPoolExecutor(1) as meanwhile:
            computing = meanwhile.submit(
                expected_figures, trace, first_epoch, epochs, IDLE_WATTS, MAX_WATTS
            )
            meanwhile.submit(import_module, "matplotlib.figure")
            _start_services(stack, trace, options, anchor, gateway, display)
        # These objects live until the end, so the garbage collector can skip them.
        gc.freeze()
        scenario, end, way = run_stopped_by_signals(
            _perform(
                opened,
                anvil,
                supervisor,
                stack,
                display,
                trace,
                range(first_epoch, first_epoch + epochs),
                options,
                gateway,
                plan,
            )
        )
        return DemoResult(
            scenario=scenario,
            trace=trace,
            skipped_epochs=all_epochs - epochs,
            end=end,
            equations=equations_of(scenario, end, computing.result()),
            way=way,
            restarts=dict(supervisor.restarts),
            seconds=time.monotonic() - started,
        )


def _anchor(trace: Trace) -> int:
    """Choose the Unix second at which the replay starts: the latest full hour that lets the whole
    trace lie in the past."""
    length = (trace.end_ms - trace.start_ms + 999) // 1_000
    return (int(time.time()) - length) // EPOCH_SECONDS * EPOCH_SECONDS


async def _open(
    trace: Trace,
    anvil: Anvil,
    supervisor: Supervisor,
    anchor: int,
    epochs: int,
    workspace: Workspace,
    gateway: GatewayOptions,
    display: ProgressDisplay,
    options: DemoOptions,
) -> LocalCluster:
    ends_at = anchor + epochs * EPOCH_SECONDS
    task = display.task("setting the cluster up", first_cluster.STEPS)
    async with actors_on(anvil, supervisor, workspace.state / "deployments") as actors:
        opened = await first_cluster.open_cluster(
            actors,
            trace,
            dev_accounts.agents(min(AGENTS, len(trace.series))),
            anchor_ms=anchor * 1_000,
            is_repeated=False,
            until_ms=ends_at * 1_000,
            # # The deadline is before the demo ends, so that GPUs that never pass are refunded.
            deliver_by=ends_at + RUN_OUT_SECONDS // 2,
            fleet=gateway.fleet,
            upstream_url=gateway.upstream_url,
            on_step=partial(display.step, task),
        )
        if options.rent_usd6 is not None:
            assert opened.financing is not None, "the demo's cluster is offered"
            price_usd6 = opened.financing.terms.price_usd6
            await actors.fund(BUYER, TRADED_SHARES * price_usd6)
            await actors.fund(LENDER, lender_funds_usd6(price_usd6))
    display.step(task, f"cluster {opened.cluster_id} is Live", advance=0)
    if opened.first_epoch != anchor // EPOCH_SECONDS:
        raise ScenarioFailure(
            f"the cluster's first epoch is {opened.first_epoch}, but the trace begins in epoch"
            f" {anchor // EPOCH_SECONDS}: setting up took more than"
            f" {SET_UP_SECONDS // 60} minutes of the chain's time"
        )
    anvil.checkpoint()
    return opened


def _start_services(
    stack: ServiceProcesses,
    trace: Trace,
    options: DemoOptions,
    anchor: int,
    gateway: GatewayOptions,
    display: ProgressDisplay,
) -> None:
    agents = dev_accounts.agents(min(AGENTS, len(trace.series)))
    task = display.task("starting the services", 3)
    telemetry = Telemetry(
        gpus=stack.opened.gpus,
        agents=agents,
        trace=options.trace.resolve() if options.trace else None,
        layout=options.trace_layout.text,
        anchor_ms=anchor * 1_000,
        is_repeated=False,
    )
    with stack.starting_gateway(gateway, None):
        stack.start_reporters()
        display.step(task, f"{len(stack.reporters)} reporters")
        stack.start_agents(telemetry)
        display.step(task, f"{len(agents)} agents")
    display.step(task, "reporters, agents and gateway")


async def _perform(
    opened: LocalCluster,
    anvil: Anvil,
    supervisor: Supervisor,
    stack: ServiceProcesses,
    display: ProgressDisplay,
    trace: Trace,
    epochs: range,
    options: DemoOptions,
    gateway: GatewayOptions,
    plan: RequestPlan,
) -> tuple[DemoScenario, Ending, PaymentTrace]:
    client = ChainClient(anvil.url, chain_id=opened.chain_id)
    chain = LocalChain(client, anvil, supervisor)
    customers = InferenceCustomers(opened, gateway.url, supervisor.check, chain.now)
    deployment, http = (
        deployments.load(stack.deployments, opened.chain_id),
        httpx.AsyncClient(transport=FastTransport()),
    )
    try:
        market = share_loan = None
        if options.rent_usd6 is not None:
            urls = [reporter.url for reporter in stack.reporters]
            market = DemoMarket(opened, chain, deployment, trace, options.rent_usd6, http, urls)
            await market.rent(len(epochs))
            share_loan = DemoShareLoan(opened, chain, deployment)
        replaying = display.task("replaying, hour by hour", len(epochs))
        scenario = DemoScenario(
            opened=opened,
            chain=chain,
            customers=customers,
            plan=plan,
            price_usd6=options.price_usd6,
            market=market,
            share_loan=share_loan,
            epochs=epochs,
            samples=trace.samples,
            on_epoch=lambda snapshot: display.step(replaying, _note(snapshot)),
        )
        await scenario.replay()
        await asyncio.to_thread(stack.stop)
        running_out = display.task("two days without income", scenario.run_out_steps)
        await scenario.run_out(lambda: display.step(running_out))
        checking = display.task("checking against the traces", 2)
        end = await scenario.chain.retry(lambda: ending_of(scenario))
        display.step(checking, "read from the chain")
        follower = PaymentTracer(Platform(client, deployment))
        way = await scenario.chain.retry(lambda: follower.trace(end.sales.dearest))
        display.step(checking, "traced one request")
        return scenario, end, way
    finally:
        await http.aclose()
        await customers.close()
        await client.close()


def _note(snapshot: Snapshot) -> str:
    reading = snapshot.reading
    available = percent(reading.available_gpu_seconds, reading.contracted_gpu_seconds, decimals=1)
    return (
        f"paid {dollars(snapshot.waterfall.received, decimals=0)},"
        f" to holders {dollars(snapshot.waterfall.holders_assigned, decimals=0)},"
        f" available {available}"
    )


def _conclude(result: DemoResult, output: Path, console: Console, *, is_full: bool) -> None:
    from rackstream.dev.demo.chart import draw

    files = {
        "picture": output / "chart.png",
        "summary": output / "summary.json",
        "report": output / "report.txt",
    }
    draw(result, files["picture"])
    write_summary(result, files["summary"])
    write_report(result, files["report"])
    if is_full:
        print_report(result, console)
    print_overview(result, files, console)
