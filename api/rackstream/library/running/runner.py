"""Calls the commands' functions for the library, and returns their results or unsent orders."""

from collections.abc import Awaitable, Callable, Iterable, Iterator, Sized
from contextlib import closing, contextmanager
from dataclasses import replace
from numbers import Integral

from rich.console import Console

from rackstream.chain.connection.memory import ChainMemory
from rackstream.chain.contracts.symbols import ClusterNames
from rackstream.domain.errors import Malformed, NotFound, OutOfRange, UnknownCluster
from rackstream.domain.types import LOCAL_CHAIN_ID, UINT32_MAX
from rackstream.kit.cli.connection import Connection
from rackstream.kit.cli.json_output import plain
from rackstream.kit.cli.needs import Needs
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.run import Run
from rackstream.library.results import Printout
from rackstream.library.running.calls import Action, Call, log
from rackstream.library.running.loop import Loop
from rackstream.library.running.orders import Order
from rackstream.library.shortcuts.hours import GpuHour, catch_up

OpenHours = dict[int, tuple[int, GpuHour]]
"""The epoch and the metrics that each cluster has reported with `wait=False`."""


class Runner:
    """Calls verbs on one connection, and verifies the deployment record only once."""

    def __init__(
        self,
        connection: Connection,
        output: Console | None = None,
        *,
        details: bool = False,
        memory: ChainMemory | None = None,
    ) -> None:
        """Runners may share a `memory` if they never run at the same time."""
        self.connection = replace(connection, memory=memory or ChainMemory())
        self.output = output
        self._details = details
        self.open_hours: OpenHours = {}
        self._is_verified = False
        self._warned: set[str] = set()
        self._loop = Loop()
        self._creation_steps: Sized | None = None
        """The mined steps of the newest order that creates a cluster."""

    def close(self) -> None:
        self._loop.close()

    def printing(self, details: bool) -> closing[Runner]:
        """Return a second runner, which prints what its commands show."""
        output = self.output or Console()
        return closing(Runner(self.connection, output, details=details or self._details))

    def read[**Parameters](
        self, verb: Verb[Parameters], /, *values: Parameters.args, **named: Parameters.kwargs
    ) -> Printout:
        return self._call(
            verb.needs,
            lambda run: verb.action(run, *values, **named),
            lambda call: Printout(plain(call.run.result), call.run.parts),
        )

    def order[**Parameters](
        self, verb: Verb[Parameters], /, *values: Parameters.args, **named: Parameters.kwargs
    ) -> Order:
        return self._call(verb.needs, lambda run: verb.action(run, *values, **named), Order)

    def creation_order[**Parameters](
        self, verb: Verb[Parameters], /, *values: Parameters.args, **named: Parameters.kwargs
    ) -> Order:
        """Like `order`. Until it is sent, the error for an unknown cluster says so."""

        def order_of(call: Call) -> Order:
            if call.question:
                self._creation_steps = call.run.steps
            return Order(call)

        return self._call(verb.needs, lambda run: verb.action(run, *values, **named), order_of)

    def fetch[Value](self, read: Callable[[Run], Awaitable[Value]]) -> Value:
        """Run an async function that needs no confirmation, and return its result."""
        found: list[Value] = []

        async def keep(run: Run) -> None:
            found.append(await read(run))

        return self._call(Needs(), keep, lambda _: found[0])

    def cluster_id(self, cluster: object) -> int:
        """Resolve a `ClusterName`. Raises for an unknown or ambiguous symbol."""
        return self.cluster_ids([cluster])[0]

    def cluster_ids(self, clusters: Iterable[object]) -> list[int]:
        """Resolve several `ClusterName`s. The symbols are read at most once."""
        names = [self._name_of(cluster) for cluster in clusters]

        async def resolve(run: Run) -> list[int]:
            known = ClusterNames(run.platform.registry, "clusters()")
            return [await known.find(name) if isinstance(name, str) else name for name in names]

        if not any(isinstance(name, str) for name in names):
            return list(map(int, names))
        with self._explaining_unknown(NotFound):
            try:
                return self.fetch(resolve)
            except OutOfRange as error:
                raise UnknownCluster(int(str(error.value))) from None

    def _name_of(self, cluster: object) -> str | int:
        if isinstance(cluster, Order):
            raise Malformed(
                "cluster",
                "an order",
                "an id or a symbol. Call send() on the order first, and pass the result",
            )
        name = getattr(cluster, "cluster_id", cluster)
        # The console's results, and the outcome of `create_cluster`, have the id under a key.
        fields = getattr(name, "details", name)
        if isinstance(fields, dict):
            name = fields.get("clusterId", name)
        if isinstance(name, bool) or not isinstance(name, str | Integral):
            raise Malformed("cluster", name, "an id or a symbol")
        if isinstance(name, str):
            return name
        if not 1 <= int(name) <= UINT32_MAX:
            raise UnknownCluster(int(name))
        return int(name)

    def caught_up(self, cluster: object) -> int:
        """Resolve a `ClusterName`, and wait until a local reporter has posted all past hours."""
        cluster_id = self.cluster_id(cluster)
        if self.connection.chain_id in (None, LOCAL_CHAIN_ID):
            self.fetch(lambda run: catch_up(run.platform, log.warning))
        return cluster_id

    def warn_once(self, text: str) -> None:
        """Log a warning, unless this connection has logged it before."""
        if text not in self._warned:
            self._warned.add(text)
            log.warning(text)

    @contextmanager
    def _explaining_unknown(self, kind: type[NotFound]) -> Iterator[None]:
        """Add the likely cause to the error for an unknown cluster."""
        try:
            yield
        except kind as error:
            if str(error.value).startswith(("0x", "TEST::")):
                error.reword(
                    f"{error.value} is an account, not a cluster: give a cluster's id or symbol as"
                    " the first argument. portfolio(account) covers all of an account's clusters"
                )
            elif self._creation_steps is not None and not self._creation_steps:
                error.reword(f"{error.message}. create_cluster only plans an order: add .send()")
            raise

    def _call[Value](
        self, needs: Needs, action: Action, result_of: Callable[[Call], Value]
    ) -> Value:
        checked = replace(needs, check="presence") if self._is_verified else needs
        call = Call(self._loop, self.connection, self.output, details=self._details)
        try:
            with self._explaining_unknown(UnknownCluster):
                call.start(checked, action)
            if needs.check != "none":
                self._is_verified = True
            self.connection = replace(self.connection, chain_id=call.run.platform.chain_id)
            return result_of(call)
        except KeyboardInterrupt:
            # No order owns the paused command yet.
            call.abandon()
            raise
