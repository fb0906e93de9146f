"""Starts, saves and resets the services of `rackstream.local`, with the parts of `up`."""

import shlex
import shutil
import sys
import time
from collections.abc import Awaitable, Callable
from contextlib import ExitStack, suppress
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.presence import exists
from rackstream.base.store.errors import DatabaseOfAnother
from rackstream.chain import deployments
from rackstream.chain.record import chain_mark, local_urls
from rackstream.chain.record.local_urls import LocalUrls
from rackstream.chain.signer import KeySigner
from rackstream.domain.errors import (
    ConfigurationError,
    Conflict,
    NotFound,
    OutOfRange,
    RackstreamError,
)
from rackstream.domain.payments.prices import Price
from rackstream.domain.types import LOCAL_CHAIN_ID, ClusterId
from rackstream.host.machine.postgres import Postgres
from rackstream.kit.cli.connection import Connection
from rackstream.kit.deployment import artifacts
from rackstream.kit.deployment.anvil_installation import ensure_anvil
from rackstream.kit.processes import (
    ProcessFailure,
    Supervisor,
    free_ports,
    is_answering,
    is_free,
    preferred_port,
    require_free,
    run_stopped_by_signals,
)
from rackstream.kit.service.web.server import listen, serving_in_thread
from rackstream.library.shortcuts.hours import SimulatedAgent
from rackstream.oracle.agent import push_route
from rackstream.own.instalments.local_clock import release_due
from rackstream.own.platform.plans import make_minter
from rackstream.simulate.local import contracts, lost_hours, selling
from rackstream.simulate.local.folder import Folder, gateway_port
from rackstream.simulate.local.options import NOT_SAVED, Options
from rackstream.simulate.local.saving import ChainSaver, recovery_note
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.anvil import Anvil, rpc
from rackstream.simulate.localnet.journaled_anvil import JournaledAnvil
from rackstream.simulate.localnet.launcher import Launcher
from rackstream.simulate.localnet.local_chain import ExternalNode
from rackstream.simulate.localnet.postgres import ExternalPostgres
from rackstream.simulate.localnet.services import (
    HOST,
    GatewayOptions,
    ServiceProcesses,
    WebOptions,
    database_name,
    migrate,
)
from rackstream.simulate.localnet.setup.actors import Actors, actors_on
from rackstream.simulate.localnet.workspace import claimed, clear
from rackstream.simulate.readings import oracle_page
from rackstream.simulate.readings.bookmarks import Bookmarks

_POLL_MS: Final = 50
_TEND_SECONDS: Final = 10
_KEPT_STATES: Final = 500
"""Anvil keeps the states of this many blocks in memory. It would write older ones to disk."""

_LONG_RUN_STATES: Final = 32

_TEMPLATE: Final = "migrated"
"""An empty database with all tables. The services' databases start as copies of it."""


def _say(text: str) -> None:
    # Nobody may be left to read it.
    with suppress(OSError):
        print(text, file=sys.stderr)


@dataclass(frozen=True, kw_only=True)
class _BranchPoint:
    """The chain's snapshot, the deployment record and the databases at the start of a branch."""

    snapshot: str
    record: bytes
    databases: ExternalPostgres


class LocalSystem:
    """The services behind a `LocalPlatform`. Closing `ending` stops them."""

    _node: Anvil | ExternalNode
    _databases: ExternalPostgres
    _snapshot: str

    def __init__(self, options: Options, launcher: Launcher, ending: ExitStack) -> None:
        self._options = options
        self._launcher = launcher
        self._ending = ending
        self._folder = _open_folder(options, ending)
        self._workspace = self._folder.workspace
        self._ports = _ports(options)
        self._supervisor = ending.enter_context(Supervisor(_say))
        self._postgres = Postgres(self._workspace.state / "postgres")
        self._running: dict[str, ServiceProcesses] = {}
        self._reporters: list[str] = []
        self._gateway: GatewayOptions | None = None
        self._toy_ports: dict[ClusterId, int] = {}
        self._web = WebOptions(_later_port(options, 3), self._workspace.state / "documents")
        self._bookmarks = Bookmarks(self._workspace.state / "bookmark.json")
        self._branches: list[_BranchPoint] = []
        self._saver: ChainSaver | None = None
        self._tend_at = time.monotonic() + _TEND_SECONDS

    def start(self) -> None:
        # Edited contracts are compiled first, so that an error in them leaves nothing half started.
        artifacts.current()
        self._node = self._start_node()
        migration = partial(migrate, self._launcher, self._workspace.logs)
        is_temporary = self._options.folder is None
        with self._postgres.starting(
            self._supervisor, [_TEMPLATE], migration, is_disposable=is_temporary
        ):
            is_own_reporter = self._on_chain(partial(contracts.set_up, say=_say))
            if isinstance(self._node, Anvil):
                self._on_chain(
                    lambda actors: chain_mark.save(self.records(), actors.platform.client)
                )
                self._folder.save(self._node.checkpoint)
        if isinstance(self._node, JournaledAnvil):
            self._keep_saving(self._node)
        self._ending.callback(self._stop_services)
        self._databases = ExternalPostgres(self._postgres.url("postgres"), "local", _TEMPLATE)
        if isinstance(self._node, Anvil):
            self._snapshot = rpc(self._node.port, "evm_snapshot")
        self._reporters = self._running_reporters()
        database_url = None
        if is_own_reporter and not self._reporters:
            self._start_reporter()
            database_url = self._reporter_database()
            self._report_lost_hours(database_url)
        elif not self._reporters:
            _say("This chain has reporters of its own, so none was started.")
        connection = Connection([self._node.url], LOCAL_CHAIN_ID, str(self._folder.records))
        port = self._ports["readings"]
        save = self._saver.save if self._saver else lambda: None
        app = oracle_page.create_app(
            connection,
            port,
            self._reporters,
            database_url=database_url,
            bookmarks=self._bookmarks,
            say=_say,
            save=save,
        )
        self._ending.enter_context(serving_in_thread(app, listen(HOST, port)))
        self._folder.write_console_files(self._node.url)

    def records(self) -> Path:
        return self._folder.records

    def urls(self) -> dict[str, str]:
        """Return the URLs of the services. Raises ProcessFailure if one keeps dying."""
        self._supervisor.check()
        urls = {"chain": self._node.url}
        if self._reporters:
            urls["reporter"] = self._reporters[0]
            urls["readings"] = f"http://{HOST}:{self._ports['readings']}{push_route.READINGS_PATH}"
            urls["docs"] = f"http://{HOST}:{self._ports['readings']}/docs"
        if "pages" in self._running:
            urls["pages"] = self._web.url
        if self._gateway is not None:
            urls["gateway"] = self._gateway.url
        return urls

    def start_pages(self) -> None:
        faucet = dev_accounts.kyc_provider().address
        self._on_chain(
            lambda actors: actors.run(dev_accounts.DEPLOYER, make_minter, faucet, 10**18)
        )
        services = self._replace("pages")
        with services.starting_web(self._web, self._gateway):
            services.start_admissions(self._web)

    def start_gateway(
        self,
        *,
        cluster_id: ClusterId,
        model_server: str | None,
        price: Price,
        royalty_bps: int | None,
        add: bool,
        resume: bool,
    ) -> dict[str, object]:
        """Sell a cluster's inference: with `add` at the running gateway, or else at a new one.
        With `resume`, it keeps the terms of the folder's last gateway, and its port if possible."""
        port = _later_port(self._options, 4)
        (toy_port,) = free_ports(1)
        earlier = self._folder.newest_fleet() if resume else None
        if earlier and is_free(gateway_port(earlier), HOST):
            port = gateway_port(earlier)
        if add and self._gateway is not None:
            gateway = self._gateway
            toy_port = self._toy_ports.get(cluster_id, toy_port)
        else:
            fleet = self._folder.fleet(port)
            gateway = GatewayOptions(
                port=port, upstream_port=None, fleet=fleet, confirmations=0, collect_seconds=1
            )
        # The running gateway must not learn of a server before that server has started.
        draft = replace(gateway, upstream_port=toy_port, fleet=gateway.fleet.with_suffix(".draft"))
        draft.fleet.unlink(missing_ok=True)
        if gateway is self._gateway:
            shutil.copy(gateway.fleet, draft.fleet)
        sell = partial(
            selling.sell,
            cluster_id=cluster_id,
            model_server=model_server,
            price=price,
            royalty_bps=royalty_bps,
            gateway=draft,
            earlier=earlier,
        )
        answer = self._on_chain(sell)
        while gateway is not self._gateway and self._toy_ports:
            replaced_id, _ = self._toy_ports.popitem()
            self._running.pop(f"upstream-{replaced_id}").stop()
        if model_server is None:
            name = f"upstream-{cluster_id}"
            self._replace(name).start_toy_server(name, draft)
            self._toy_ports[cluster_id] = toy_port
        draft.fleet.replace(gateway.fleet)
        if gateway is self._gateway:
            selling.wait_until_reloaded(gateway)
        else:
            self._replace_gateway(gateway)
        return answer | {"fleet": gateway.fleet}

    def stop_toy_server(self, cluster_id: ClusterId) -> None:
        if cluster_id not in self._toy_ports:
            raise NotFound(f"cluster {cluster_id} does not serve the toy model", value=cluster_id)
        self._running[f"upstream-{cluster_id}"].stop()

    def _replace_gateway(self, gateway: GatewayOptions) -> None:
        with self._replace("gateway").starting_gateway(gateway, self._web):
            self._gateway = gateway
        if urls := local_urls.load(self._folder.records):
            local_urls.save(self._folder.records, replace(urls, gateway=gateway.url))
        if "pages" in self._running:
            self.start_pages()

    def reset(self) -> None:
        """Go back to the chain's first checkpoint, with empty databases."""
        port = self._temporary_chain("reset")
        if self._branches:
            raise Conflict(
                "the chain cannot be reset inside a branch: leave its `with` block first"
            )
        self._revert(port, self._snapshot)
        self._snapshot = rpc(port, "evm_snapshot")
        self._folder.prepare()
        self._databases.drop()
        self._start_reporter()

    def begin_branch(self) -> None:
        port = self._temporary_chain("branched")
        if self._running.keys() - {"reporter"}:
            raise Conflict(
                "the chain cannot be branched while the web pages or a gateway are running:"
                " start them inside the branch's `with` block"
            )
        # Without the reporter, chain and database stand still, so their copies agree.
        self._stop_services()
        try:
            copies = ExternalPostgres(
                self._postgres.url("postgres"), f"branch{len(self._branches)}"
            )
            self._databases.copy_to(copies)
            point = _BranchPoint(
                snapshot=rpc(port, "evm_snapshot"),
                record=self._folder.record.read_bytes(),
                databases=copies,
            )
        finally:
            self._start_reporter()
        self._branches.append(point)

    def end_branch(self) -> None:
        """Go back to the start of the innermost branch."""
        point = self._branches.pop()
        self._revert(self._temporary_chain("branched"), point.snapshot)
        write_atomically(self._folder.record, point.record)
        point.databases.copy_to(self._databases)
        point.databases.drop()
        self._start_reporter()

    def _temporary_chain(self, action: str) -> int:
        """Return Anvil's port. Raises Conflict if the user may want to keep this chain."""
        if self._options.folder is not None or not isinstance(self._node, Anvil):
            raise Conflict(
                f"only a temporary chain can be {action}, not one that is saved in a folder or"
                f" runs on your own node"
            )
        return self._node.port

    def _revert(self, port: int, snapshot: str) -> None:
        self._stop_services()
        self._bookmarks.clear()
        if not rpc(port, "evm_revert", snapshot):
            raise Conflict(
                "the chain cannot go back to its snapshot, because Anvil was restarted or reset"
            )

    def tend_if_due(self) -> None:
        """Keep up with the clock while the chain idles, or after the user has moved it."""
        if time.monotonic() < self._tend_at:
            return
        self._release_instalments()
        if self._reporters:
            self._skip_backlog()
        self._tend_at = time.monotonic() + _TEND_SECONDS

    def _release_instalments(self) -> None:
        account = dev_accounts.account(dev_accounts.KEEPER)
        keeper = KeySigner(account.address, lambda: account.key)
        try:
            self._on_chain(lambda actors: release_due(actors.platform, keeper))
        except RackstreamError as error:
            _say(f"warning: instalments could not be released: {error}")

    def _skip_backlog(self) -> None:
        """Report skipped days in bulk, after the user has mined a block far ahead."""

        async def skip(actors: Actors) -> None:
            newest = await actors.platform.client.block()
            await SimulatedAgent(actors.platform, self._reporters, _say).skip_backlog(newest.time)

        try:
            self._on_chain(skip)
        except RackstreamError as error:
            _say(f"warning: skipped hours could not be reported in bulk: {error}")

    def compact_if_due(self) -> None:
        if self._saver is not None:
            self._saver.compact_if_due()

    def _keep_saving(self, anvil: JournaledAnvil) -> None:
        saver = self._saver = ChainSaver(anvil, self._folder, _say)

        def finish() -> None:
            if not saver.finish():
                raise SystemExit(NOT_SAVED)

        self._ending.callback(finish)
        self._ending.enter_context(saver.following())

    def _stop_services(self) -> None:
        while self._running:
            _, services = self._running.popitem()
            services.stop()
        self._gateway = None
        self._toy_ports.clear()

    def _start_node(self) -> Anvil | ExternalNode:
        if self._options.node is not None:
            return ExternalNode(self._options.node)
        ensure_anvil(_say)
        self._folder.prepare()
        log = self._workspace.logs / "anvil.log"
        genesis_time = self._options.start or int(time.time())
        kind = Anvil if self._options.folder is None else JournaledAnvil
        anvil = kind(self._ports["chain"], self._folder.chain, log, genesis_time=genesis_time)
        anvil.variables = {}
        anvil.options = ["--prune-history", str(_KEPT_STATES)]
        if self._options.long_run:
            # Anvil hashes its whole state for every block, except on a fork.
            fork = ["--fork-url", self._start_empty_chain(genesis_time), "--no-storage-caching"]
            anvil.options = ["--prune-history", str(_LONG_RUN_STATES), *fork]
        self._supervisor.start(anvil)
        if isinstance(anvil, JournaledAnvil) and anvil.recovery is not None:
            _say(recovery_note(anvil.recovery))
        return anvil

    def _start_empty_chain(self, genesis_time: int) -> str:
        workspace = self._workspace
        (port, *_) = set(free_ports(len(self._ports) + 2)) - {*self._ports.values(), self._web.port}
        empty = Anvil(
            port,
            workspace.state / "empty.json",
            workspace.logs / "empty.log",
            genesis_time=genesis_time,
        )
        empty.name = "empty anvil"
        self._supervisor.start(empty)
        return empty.url

    def _running_reporters(self) -> list[str]:
        """Find the reporters of another local system that already uses the user's node."""
        known = local_urls.load(self._folder.records)
        if known is None or self._options.node is None:
            return []
        return [url for url in known.reporters if is_answering(f"{url}/livez")]

    def _start_reporter(self) -> None:
        services = self._replace("reporter")
        try:
            services.start_reporters()
        except ProcessFailure as failure:
            # The failure quotes the reporter's log, which has the error's code.
            if DatabaseOfAnother.code not in failure.message:
                raise
            raise ProcessFailure(
                f"the reporter's data in {self._folder.path} belongs to an earlier chain. Choose a"
                " new folder with --folder"
            ) from None
        self._reporters = [endpoint.url for endpoint in services.reporters]
        command = ["rackstream", "local", "--folder", str(self._folder.path)]
        if self._options.node is not None:
            command = ["anvil"]
        urls = LocalUrls(self._node.url, self._reporters, shlex.join(command))
        local_urls.save(self._folder.records, urls)

    def _reporter_database(self) -> str:
        [reporter] = self._running["reporter"].reporters
        return self._databases.url(database_name(reporter.account))

    def _report_lost_hours(self, url: str) -> None:
        self._on_chain(lambda actors: lost_hours.report_again(actors.platform, url, _say))

    def _replace(self, name: str) -> ServiceProcesses:
        """Stop the group of processes with this name, and return an empty group in its place."""
        if name in self._running:
            self._running[name].stop()
        self._running[name] = ServiceProcesses(
            self._supervisor,
            self._launcher,
            self._workspace,
            rpc_url=self._node.url,
            deployments=self._folder.records,
            reporter_ports=[self._ports["reporter"]],
            database_url=self._databases.url,
            poll_ms=_POLL_MS,
        )
        return self._running[name]

    def _on_chain[Value](self, act: Callable[[Actors], Awaitable[Value]]) -> Value:
        async def run() -> Value:
            async with actors_on(self._node, self._supervisor, self._folder.records) as actors:
                return await act(actors)

        return run_stopped_by_signals(run())


def _open_folder(options: Options, ending: ExitStack) -> Folder:
    """Choose the folders, and lock them. Raises ConfigurationError or ProcessFailure."""
    path = options.folder or Path(ending.enter_context(TemporaryDirectory(prefix="rackstream-")))
    records = path / deployments.DIRECTORY
    has_record_here = exists(deployments.path_of(deployments.DIRECTORY, LOCAL_CHAIN_ID))
    if options.deployments is not None:
        records = options.deployments
    elif options.node is not None and has_record_here and not exists(records):
        records = deployments.DIRECTORY.resolve()
    folder = Folder(path, records)
    try:
        records.mkdir(parents=True, exist_ok=True)
        ending.enter_context(claimed(folder.workspace, "--folder"))
        folder.workspace.state.mkdir(exist_ok=True)
        clear(folder.workspace.logs)
    except ProcessFailure as failure:
        remedy = "If an earlier rackstream.local() of this program uses it, call its close() first"
        raise ProcessFailure(f"{failure}. {remedy}") from None
    except OSError as error:
        message = f"{error.filename} cannot be used: {error.strerror}"
        raise ConfigurationError(message, value=str(path)) from None
    return folder


def _ports(options: Options) -> dict[str, int]:
    names = ("readings", "reporter", "chain")
    if options.port is None:
        return dict(zip(names, free_ports(len(names)), strict=True))
    if not 1 <= options.port <= 65_533:
        raise OutOfRange("port", options.port, 1, 65_533)
    ports = {name: port for port, name in enumerate(names, options.port)}
    for name, port in ports.items():
        require_free(f"the {name}", port, "choose the first of three free ports with --port")
    return ports


def _later_port(options: Options, offset: int) -> int:
    """Prefer a port after the chain's, so that a server keeps its URL after a restart."""
    return preferred_port(None if options.port is None else options.port + offset)
