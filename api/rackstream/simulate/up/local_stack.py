"""Runs the whole system on one machine, for `rackstream up`.

1. Start anvil (or use the node at RPC_URL) and PostgreSQL (or use DATABASE_URL). Deploy the
   contracts and offer a cluster with the trace's GPUs. Each GPU repeats its recorded series. If
   this command started anvil, add a second live cluster and an open offering.
2. Start reporters, agents, a language model's server and a gateway. If this command started anvil,
   the chain's clock is some hours behind. In that case, catch up with the present, take the loan,
   and post the standing offers. Then start the keeper.
3. With `--model-server`, the gateway starts at this point instead, to serve this machine's cluster.
4. Start the web pages, and continue in real time (`real_time`). Processes that die are restarted.

The next run continues this one with the same cluster on the same chain (`saved_run`). The reporters
report the hours between the runs as downtime, in the background.
"""

import shlex
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, aclosing, contextmanager, suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from rich.console import Console
from rich.markup import escape

from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.chain import deployments
from rackstream.chain.record import chain_mark, local_urls
from rackstream.domain.formatting import UNIT, dollars
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS, ClusterId
from rackstream.host.machine.hardware import Hardware
from rackstream.host.machine.postgres import Postgres
from rackstream.kit.deployment.anvil_installation import ensure_anvil
from rackstream.kit.processes import (
    STOP_SECONDS,
    PortTaken,
    ProcessFailure,
    Supervisor,
    preferred_port,
    require_free,
    run_stopped_by_signals,
)
from rackstream.oracle.recordings.files import load_llm_trace
from rackstream.own.platform.plans import make_minter
from rackstream.simulate.localnet import cluster_setup, dev_accounts
from rackstream.simulate.localnet.anvil import Anvil, NodeGone, RpcRefused
from rackstream.simulate.localnet.cluster_setup import INFERENCE_FUNDS_USD6, LocalCluster
from rackstream.simulate.localnet.customers.inference import InferenceCustomers
from rackstream.simulate.localnet.customers.leases import LeaseCustomers
from rackstream.simulate.localnet.customers.request_plan import RequestPlan, plan_requests
from rackstream.simulate.localnet.customers.wholesale import WholesaleCustomer
from rackstream.simulate.localnet.launcher import Launcher
from rackstream.simulate.localnet.local_chain import ExternalNode
from rackstream.simulate.localnet.local_financing import OFFERING_SECONDS
from rackstream.simulate.localnet.postgres import ExternalPostgres
from rackstream.simulate.localnet.services import (
    DATABASES,
    NOTHING_TO_SELL,
    GatewayOptions,
    ServiceProcesses,
    Telemetry,
    WebOptions,
    migrate,
    readiness_failures,
)
from rackstream.simulate.localnet.setup import (
    announcements,
    first_cluster,
    inference,
    offers,
    other_clusters,
    platform,
)
from rackstream.simulate.localnet.setup.actors import Actors, actors_on
from rackstream.simulate.localnet.setup.first_cluster import Recording
from rackstream.simulate.localnet.workspace import Workspace, claimed, clear
from rackstream.simulate.up import own_cluster, saved_run
from rackstream.simulate.up.catching_up import CATCH_UP_EPOCHS, catch_up, pass_downtime
from rackstream.simulate.up.connection_info import connection_info, local_profile, sale_screen
from rackstream.simulate.up.lessors import Lessors
from rackstream.simulate.up.narrator import Narrator
from rackstream.simulate.up.own_cluster import Sale
from rackstream.simulate.up.real_time import CONFIRMATIONS, HourlyPayments, keep_running
from rackstream.simulate.up.saved_run import SavedRun, StateRefused

POLL_MS = 250

_COLLECT_SECONDS = 2
_DISTRIBUTE_SECONDS = 3

_DELIVERY_SECONDS = 30 * DAY_SECONDS
"""The period after going live in which GPUs can be accepted and money can be lent."""

REQUESTS = 1_000
"""The number of distinct requests that the customers send in a loop."""

_TRIAL = dev_accounts.session_keys(len(dev_accounts.DEPOSITORS) + 1)[-1]
"""A session key of the first customer, for users who try out the gateway."""
_TRIAL_USD6 = 100 * UNIT


@dataclass(frozen=True)
class Options:
    trace: Path | None
    requests: Path | None
    rpc_url: str | None
    database_url: str | None
    anvil_port: int
    reporter_port: int
    gateway_port: int
    web_port: int
    price_usd6: int
    workspace: Workspace
    deployments: Path
    is_fresh: bool
    trace_layout: Layout = NO_LAYOUT
    requests_layout: Layout = NO_LAYOUT
    sale: Sale | None = None
    has_wholesale: bool | None = None
    """The user's choice. Without one, a new run has a wholesale customer if it `is_built_in`."""
    is_built_in: bool = True
    """Whether the trace and the price are the defaults."""

    @property
    def is_continuable(self) -> bool:
        """Whether a later run can resume: the chain and the databases must be in the workspace."""
        return self.rpc_url is None and self.database_url is None


def run_local_stack(options: Options, launcher: Launcher, output: Console) -> None:
    """Start everything and run until interrupted. Raises ProcessFailure, PortTaken."""
    with claimed(options.workspace), Narrator(output, options.workspace.logs) as narrator:
        saved = _saved(options)
        try:
            with Supervisor(narrator.say) as supervisor, ExitStack() as ending:
                _Run(options, saved, supervisor, output, narrator).run(launcher, ending)
        except PortTaken, StateRefused:
            raise
        except ProcessFailure as failure:
            if saved is None:
                raise
            raise ProcessFailure(
                f"{failure}\nThis run continued the last one. If it fails again, start a new one:"
                " `rackstream up --fresh` or `make up ARGS=--fresh`"
            ) from failure


class _Run:
    """One run of `rackstream up`. It continues the earlier run `saved`, if there is one."""

    def __init__(
        self,
        options: Options,
        saved: SavedRun | None,
        supervisor: Supervisor,
        output: Console,
        narrator: Narrator,
    ) -> None:
        self._options = options
        self._saved = saved
        self._supervisor = supervisor
        self._output = output
        self._narrator = narrator
        self._say = narrator.say
        self._state = options.workspace.state
        if options.sale is not None:
            self._say("starting a local chain and its services")
        self._recording, self._plan = _read_files(options, self._tell)
        self._found = self._find_gpus()
        self._now = int(time.time())
        self._node = _node(options, supervisor, self._now, self._say)
        self._tell(f"chain: {self._node.url}")
        self._gateway = self._toy_gateway = _gateway_options(options, self._node)
        if options.sale is not None:
            fleet = self._state / "model-servers.json"
            self._gateway = replace(self._gateway, upstream_port=None, fleet=fleet)
        self._web = WebOptions(options.web_port, self._state / "documents")

    def _tell(self, words: str) -> None:
        self._narrator.note_step(words)
        # With a real model server, the output is short and omits the built-in clusters.
        if self._options.sale is None:
            self._say(words)

    def run(self, launcher: Launcher, ending: ExitStack) -> None:
        options = self._options
        node = self._node
        self._narrator.note_step("starting the database and setting up the chain")
        with _database(options, self._supervisor, launcher, ending, self._now) as database_url:
            opened, run = run_stopped_by_signals(self._set_up())
        stack = ServiceProcesses(
            self._supervisor,
            launcher,
            options.workspace,
            rpc_url=node.url,
            deployments=options.deployments,
            reporter_ports=[options.reporter_port + n for n in range(len(dev_accounts.REPORTERS))],
            database_url=database_url,
            poll_ms=POLL_MS,
            admissions_port=_admissions_port(options),
            on_wait=self._narrator.note_step,
        )
        clusters = self._telemetry(opened, run)
        self._tell("starting reporters, agents and gateway")
        try:
            with ExitStack() as starting:
                if options.sale is None:
                    starting.enter_context(self._starting_gateway(stack))
                stack.start_reporters()
                for cluster in clusters:
                    stack.start_agents(cluster)
            run_stopped_by_signals(self._live(opened, run, stack, clusters))
        finally:
            stack.stop()
            # If the node is gone, its last checkpoint is at most half a minute old.
            with suppress(NodeGone, RpcRefused):
                node.checkpoint()

    @contextmanager
    def _starting_gateway(self, stack: ServiceProcesses) -> Iterator[None]:
        """In an earlier run, users may have ended the sales. Everything else must still start."""
        with stack.starting_gateway(self._gateway, self._web, must_sell=self._saved is None):
            yield
        if reason := readiness_failures(self._gateway.url).get(NOTHING_TO_SELL):
            self._say(
                f"the gateway sells nothing: {reason}. Its cluster needs to be live, with its"
                " first operator; `rackstream up --fresh` starts a new run"
            )

    def _find_gpus(self) -> Hardware | str:
        """Return this machine's GPUs. If none are needed or found, return a message that says so.
        Raises StateRefused if a GPU of the last run is missing."""
        own = self._saved and self._saved.own
        if not (own.uuids if own else self._options.sale):
            return "none is needed"
        found = run_stopped_by_signals(own_cluster.find_gpus())
        uuids = found.uuids if isinstance(found, Hardware) else []
        if own and (missing := sorted(set(own.uuids) - set(uuids))):
            why = found if isinstance(found, str) else f"{missing[0]} is missing"
            raise StateRefused(self._options.workspace.output, f"its GPUs cannot be read: {why}")
        if isinstance(found, str):
            self._say(f"using a synthetic GPU: {found}")
        return found

    async def _set_up(self) -> tuple[LocalCluster, SavedRun]:
        options = self._options
        saved = self._saved
        if saved is not None:
            opened = self._reopen(saved)
        async with actors_on(self._node, self._supervisor, options.deployments) as actors:
            # The keys are public: this raises WrongChain unless the chain is a local one.
            await actors.chain.client.connect()
            if saved is None:
                return await self._open(actors)
            await self._add_market(actors, saved)
            return opened, saved

    async def _open(self, actors: Actors) -> tuple[LocalCluster, SavedRun]:
        # An offering takes days, and the clock of an external node must not be moved.
        is_own = isinstance(self._node, Anvil)
        anchor = _anchor(self._now) if is_own else _next_hour(await actors.chain.now())
        opened = await first_cluster.open_cluster(
            actors,
            self._recording,
            self._toy_gateway,
            anchor_ms=anchor * 1_000,
            deliver_by=anchor + _DELIVERY_SECONDS if is_own else None,
            token_price=cluster_setup.MARKET_PRICE,
            on_step=self._tell,
        )
        await inference.authorise(actors, dev_accounts.CUSTOMERS[0], _TRIAL, _TRIAL_USD6)
        root = to_hex(opened.gpus.root)
        price_usd6 = self._options.price_usd6
        chosen = self._options.has_wholesale
        run = SavedRun(
            cluster_id=opened.cluster_id,
            first_epoch=opened.first_epoch,
            gpu_set_root=root,
            price_usd6=price_usd6,
            has_wholesale=self._options.is_built_in if chosen is None else chosen,
        )
        if is_own:
            self._tell("adding a second cluster and an open offering")
            second_id = await other_clusters.open_second(actors, self._state, anchor * 1_000)
            await other_clusters.open_offering(actors, self._web.documents)
            await offers.fund_traders(actors)
            run = replace(
                run, second_cluster_id=second_id, second_price_usd6=offers.SECOND_RENT_USD6
            )
        await actors.chain.checkpoint()
        return opened, run

    def _reopen(self, saved: SavedRun) -> LocalCluster:
        """Restore an earlier run's cluster. Raises StateRefused if the trace has different GPUs."""
        options = self._options
        trace = self._recording.trace
        anchor_ms = saved.first_epoch * EPOCH_SECONDS * 1_000
        gpus = self._recording.gpus(ClusterId(saved.cluster_id), anchor_ms)
        if to_hex(gpus.root) != saved.gpu_set_root:
            why = (
                f"its GPUs differ from those of {trace.name}. Pass the trace that it began with:"
                " --trace FILE, or `make up TRACE=FILE`"
            )
            raise StateRefused(options.workspace.output, why)
        saved_run.serve_from(self._toy_gateway.fleet, self._toy_gateway.upstream_url)
        deployment = saved_run.restore_record(options.workspace, options.deployments)
        self._say(f"continuing the last run: cluster {saved.cluster_id}; --fresh starts a new one")
        cluster = cluster_setup.cluster_of(gpus)
        return cluster_setup.opened_of(deployment, gpus, cluster, saved.first_epoch)

    async def _add_market(self, actors: Actors, saved: SavedRun) -> None:
        """Deploy the market contracts that are missing from a run saved by an older version."""
        deployment = actors.platform.deployment
        if missing := sorted(name for name in deployments.MARKET if not deployment.find(name)):
            self._say(f"adding contracts: {', '.join(missing)}")
            async with actors.recorded_after_checkpoint():
                await platform.add_market(actors)
            saved_run.save(self._options.workspace, saved, actors.platform.deployment)

    def _telemetry(self, opened: LocalCluster, run: SavedRun) -> list[Telemetry]:
        first = self._recording.telemetry(opened)
        clusters = [first]
        if run.second_cluster_id is not None:
            second_id = ClusterId(run.second_cluster_id)
            clusters.append(
                other_clusters.second_telemetry(second_id, self._state, first.anchor_ms)
            )
        if run.own is not None:
            clusters.append(own_cluster.telemetry_of(run.own, self._state))
        silent_until_ms = 0 if self._saved is None else self._now * 1_000
        return [replace(cluster, silent_until_ms=silent_until_ms) for cluster in clusters]

    async def _live(
        self,
        opened: LocalCluster,
        run: SavedRun,
        stack: ServiceProcesses,
        clusters: list[Telemetry],
    ) -> None:
        options = self._options
        node = self._node
        say = self._tell
        if run.price_usd6 != options.price_usd6:
            self._say(
                f"leases still cost {dollars(run.price_usd6)} per busy GPU-hour; only a --fresh"
                " run can change the price"
            )
        if options.has_wholesale not in (None, run.has_wholesale):
            self._say("only a --fresh run can add or remove the wholesale customer")
        async with actors_on(node, self._supervisor, options.deployments) as actors:
            chain = actors.chain
            lessees = [LeaseCustomers(opened, chain, run.price_usd6)]
            if run.second_cluster_id is not None:
                price_usd6 = run.second_price_usd6
                second = run.second_cluster_id
                lessees.append(LeaseCustomers(opened, chain, price_usd6, ClusterId(second)))
            wholesale = WholesaleCustomer(actors, opened.cluster_id) if run.has_wholesale else None
            payments = HourlyPayments(opened, chain, lessees, wholesale=wholesale, say=say)
            if self._saved is not None:
                self._narrator.note_step("waiting for the report of the last run's last hour")
                await payments.resume()
                await pass_downtime(chain, payments.settle, payments.counted, say)
            elif isinstance(node, Anvil):
                await catch_up(
                    opened, chain, payments.settle, payments.distribute, payments.counted, say
                )
            self._narrator.note_step("posting offers and saving the state")
            if run.second_cluster_id is not None and run.offers_expire_at <= await chain.now():
                expire_at = await offers.post_offers(actors, opened, run.second_cluster_id)
                run = replace(run, offers_expire_at=expire_at)
            is_new = options.sale is not None and run.own is None
            if is_new:
                run = await self._add_own_cluster(actors, run)
            await chain_mark.save(options.deployments, actors.platform.client)
            if options.is_continuable and run != self._saved:
                await chain.checkpoint()
                saved_run.save(options.workspace, run, actors.platform.deployment)
                say("state saved: the next run continues this one")
            stack.start_keeper(_DISTRIBUTE_SECONDS)
            faucet = dev_accounts.kyc_provider().address
            await actors.run(dev_accounts.DEPLOYER, make_minter, faucet, 10**18)
            requests = self._plan.requests
            if options.sale is not None and run.own is not None:
                await own_cluster.sell(
                    actors, run.own.cluster_id, options.sale, self._gateway.fleet
                )
                with self._starting_gateway(stack):
                    if is_new:
                        stack.start_agents(own_cluster.telemetry_of(run.own, self._state))
                requests = ()
            self._narrator.note_step("announcing the gateway")
            await chain.retry(partial(self._fill_directory, actors, run))
            # The pages start last, so that their caches never hold a half-built platform.
            with stack.starting_web(self._web, self._gateway):
                stack.start_admissions(self._web)
            self._narrator.end_start()
            self._announce(opened, run, stack)
            operators = (dev_accounts.account(dev_accounts.OPERATOR), dev_accounts.SECOND_OPERATOR)
            offered = [cluster.gpus for cluster in clusters] if run.second_cluster_id else []
            lessors = Lessors(actors, list(zip(offered, operators, strict=False)))
            async with aclosing(InferenceCustomers(opened, self._gateway.url, chain)) as customers:
                await keep_running(chain, payments, lessors, customers, requests, self._say)

    async def _add_own_cluster(self, actors: Actors, run: SavedRun) -> SavedRun:
        async with actors.recorded_after_checkpoint():
            own = await own_cluster.open_own(actors, self._found, self._state)
        # A coding agent would use up the usual limit within an hour.
        await inference.authorise(actors, dev_accounts.CUSTOMERS[0], _TRIAL, INFERENCE_FUNDS_USD6)
        return replace(run, own=own)

    async def _fill_directory(self, actors: Actors, run: SavedRun) -> None:
        """Announce names and gateway at every start, because the gateway's port can change."""
        url = self._gateway.url
        await announcements.introduce_parties(actors.platform)
        await announcements.announce_gateway(actors.platform, run.cluster_id, url)
        if run.own is not None:
            await announcements.announce_gateway(actors.platform, run.own.cluster_id, url)

    def _announce(self, opened: LocalCluster, run: SavedRun, stack: ServiceProcesses) -> None:
        options = self._options
        url = self._node.url
        reporters = [endpoint.url for endpoint in stack.reporters]
        command = shlex.join(["rackstream", "up", "--out", str(options.workspace.output)])
        urls = local_urls.LocalUrls(url, reporters, command, self._gateway.url)
        local_urls.save(options.deployments, urls)
        if options.sale is not None and run.own is not None:
            local_profile(opened.chain_id, url, options.deployments, self._web.url)
            lines = sale_screen(options.sale, run.own, self._gateway, self._web.url, _TRIAL)
        else:
            lines = connection_info(
                opened,
                stack,
                self._gateway,
                web_url=self._web.url,
                rpc_url=url,
                deployments=options.deployments,
                logs=options.workspace.logs,
                hours=CATCH_UP_EPOCHS,
                trial=_TRIAL,
            )
        width = max(len(label) for label, _ in lines) + 1
        # Lines instead of a table, so that addresses can be copied from a narrow terminal.
        for label, value in lines:
            line = f"  [bold]{label:{width}}[/] {escape(value)}"
            self._output.print(line, soft_wrap=True, highlight=False)
        began = datetime.fromtimestamp(opened.first_epoch * EPOCH_SECONDS, UTC)
        self._tell(f"measured since {began:%H:%M} UTC by the chain's clock")
        if not isinstance(self._node, Anvil):
            self._say("this clock only advances with new blocks: start anvil with --block-time")
        self._say("everything is running; Ctrl-C stops it")


def _read_files(options: Options, say: Callable[[str], None]) -> tuple[Recording, RequestPlan]:
    recording = Recording.load(options.trace, options.trace_layout, is_repeated=True)
    trace = recording.trace
    say(f"GPU trace: {trace.name}, {len(trace.series):,} GPUs, repeated")
    for note in trace.notes:
        say(note)
    plan = plan_requests(load_llm_trace(options.requests, options.requests_layout), 1, REQUESTS)
    say(f"requests: {plan.name}, {len(plan.requests):,}, repeated")
    for note in plan.doubts:
        say(note)
    if plan.rows_without_tokens:
        say(f"rows of requests without tokens: {plan.rows_without_tokens:,}")
    return recording, plan


def _next_hour(now: int) -> int:
    return (now // EPOCH_SECONDS + 1) * EPOCH_SECONDS


def _anchor(now: int) -> int:
    """Return the Unix time of the first sample: CATCH_UP_EPOCHS full hours before `now`."""
    return (now // EPOCH_SECONDS - CATCH_UP_EPOCHS) * EPOCH_SECONDS


def _saved(options: Options) -> SavedRun | None:
    """Check the ports, and return the saved run to resume. If there is none, clear the
    workspace."""
    workspace = options.workspace
    saved = None if options.is_fresh else saved_run.load(workspace)
    if saved is not None and not options.is_continuable:
        raise StateRefused(
            workspace.output,
            "it has its own chain and databases, so --rpc-url and --database-url cannot be used",
        )
    deadline = time.monotonic() + STOP_SECONDS
    while True:
        try:
            _require_ports(options)
            break
        except PortTaken:
            # Processes of a killed run may still be shutting down.
            if saved is None or time.monotonic() > deadline:
                raise
            time.sleep(0.25)
    clear(workspace.logs)
    if saved is None:
        saved_run.begin(workspace)
    return saved


def _admissions_port(options: Options) -> int:
    """Prefer the port after the pages'. Only the first of another service's ports can be there."""
    others = options.anvil_port, options.reporter_port, options.gateway_port
    return preferred_port(options.web_port + 1, others)


def _require_ports(options: Options) -> None:
    if options.rpc_url is None:
        require_free(
            "anvil", options.anvil_port, "choose another one with --anvil-port or ANVIL_PORT"
        )
    for number in range(len(dev_accounts.REPORTERS)):
        require_free(
            f"reporter-{number + 1}",
            options.reporter_port + number,
            "choose the first of four free ports with --reporter-port or REPORTER_PORT",
        )
    require_free("web", options.web_port, "choose another one with --web-port or WEB_PORT")
    for what, port in (("gateway", options.gateway_port), ("upstream", options.gateway_port + 1)):
        require_free(
            what, port, "choose the first of two free ports with --gateway-port or GATEWAY_PORT"
        )


def _gateway_options(options: Options, node: Anvil | ExternalNode) -> GatewayOptions:
    return GatewayOptions(
        port=options.gateway_port,
        upstream_port=options.gateway_port + 1,
        fleet=options.workspace.state / "fleet.json",
        # An external node may not mine blocks regularly.
        confirmations=CONFIRMATIONS if isinstance(node, Anvil) else 0,
        collect_seconds=_COLLECT_SECONDS,
    )


def _node(
    options: Options, supervisor: Supervisor, now: int, say: Callable[[str], None]
) -> Anvil | ExternalNode:
    if options.rpc_url is not None:
        return ExternalNode(options.rpc_url)
    ensure_anvil(say)
    anvil = Anvil(
        options.anvil_port,
        options.workspace.state / "anvil.json",
        options.workspace.logs / "anvil.log",
        genesis_time=_anchor(now) - EPOCH_SECONDS // 2 - OFFERING_SECONDS,
        confirmations=CONFIRMATIONS,
    )
    anvil.start()
    supervisor.add(anvil)
    return anvil


@contextmanager
def _database(
    options: Options, supervisor: Supervisor, launcher: Launcher, ending: ExitStack, now: int
) -> Iterator[Callable[[str], str]]:
    """Run PostgreSQL during the `with` block. Yields a function that returns a database's URL."""
    if options.database_url is not None:
        external = ExternalPostgres(options.database_url, f"rackstream_up_{now}")
        ending.callback(external.drop)
        yield external.url
        return
    postgres = Postgres(options.workspace.state / "postgres")
    migration = partial(migrate, launcher, options.workspace.logs)
    with postgres.starting(supervisor, (*DATABASES, "web", "keeper", "admissions"), migration):
        yield postgres.url
