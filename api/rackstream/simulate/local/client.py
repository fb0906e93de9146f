"""The connection that `rackstream.local` returns."""

from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final

from rackstream.base.keys import WELL_KNOWN_ACCOUNTS
from rackstream.domain.payments.prices import Price
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.invest.outlooks.order_terms import read_terms
from rackstream.kit.cli.connection import Connection
from rackstream.library import values
from rackstream.library.platform_client import PlatformClient
from rackstream.library.running.guards.branch_lock import BranchLock
from rackstream.library.running.guards.interrupts import interrupt_deferred
from rackstream.library.running.orders import OrderScope
from rackstream.library.running.runner import Runner
from rackstream.library.values import Amount, ClusterName
from rackstream.simulate.local.host import Host
from rackstream.simulate.local.options import NOT_SAVED

_MAX_ROYALTY_BPS: Final = 1_000
_BRANCH_HAS_ENDED: Final = "this order was planned in a branch that has ended: plan it again"


@dataclass(frozen=True)
class Gateway:
    """Settings for an OpenAI client. The key belongs to a test customer with a balance.
    `model_owner` is the test account that earns the royalties. `example` is a curl command that
    buys an answer, and `fleet` is the file with the prices."""

    base_url: str
    api_key: str
    models: list[str]
    model_owner: str = ""
    example: str = field(default="", repr=False)
    fleet: Path = field(default=Path(), repr=False)


class LocalPlatform(PlatformClient):
    """A `PlatformClient` that owns a local system. Print it to see the URLs.

    Attributes:
        accounts: The addresses of TEST::0 to TEST::19. `as_account` signs as one of them.
        urls: The URLs of "chain", "reporter", "readings" and "docs", and of "pages" and "gateway"
            once they are started.
        deployments: The folder of the deployment record.
    """

    def __init__(self, host: Host) -> None:
        self._host = host
        self.accounts: list[str] = list(WELL_KNOWN_ACCOUNTS)
        self.urls: dict[str, str] = host.call("urls")
        self.deployments: Path = host.call("records")
        self._branch_lock = BranchLock.of(self.urls["chain"])
        connection = Connection(
            urls=[self.urls["chain"]],
            chain_id=LOCAL_CHAIN_ID,
            deployments=str(self.deployments),
            account="TEST::0",
            read_notices=read_terms,
        )
        super().__init__(Runner(connection))

    def __repr__(self) -> str:
        return "\n".join(f"{name:9} {url}" for name, url in self.urls.items())

    def close(self) -> None:
        """Close the connection, and stop everything that `local` has started."""
        try:
            super().close()
        finally:
            self._branch_lock.release()
            self._host.close()

    def _call_host(self, method: str, **arguments: object) -> Any:
        """Call a method of the local system, and update `urls`. Ctrl-C lets both finish."""
        with self._branch_lock.calling(), interrupt_deferred():
            answer = self._host.call(method, **arguments)
            self.urls = self._host.call("urls")
        return answer

    def check(self) -> None:
        """Raise an error if the local system has stopped, or if one of its services keeps dying."""
        self._call_host("urls")

    def start_pages(self) -> str:
        """Serve the web pages, and return their URL."""
        self._call_host("start_pages")
        return self.urls["pages"]

    def start_gateway(
        self,
        cluster_id: ClusterName,
        model_server: str | None = None,
        *,
        input_price: Amount = 3,
        output_price: Amount = 15,
        royalty: float | str | None = None,
        add: bool = False,
        resume: bool = False,
    ) -> Gateway:
        """Sell a cluster's inference. Each payment reaches the cluster within seconds.

        Args:
            model_server: The URL of an OpenAI-compatible server. Default: a built-in toy model.
            input_price, output_price: Dollars for a million tokens.
            royalty: The model owner's part of each payment, at all clusters: 0.05 or "5%", and at
                most 10 %. Default: 3 % for the toy model, and none for others.
            add: Join the running gateway. Otherwise a new gateway, with a new URL, replaces it.
            resume: Keep the port of the folder's last gateway, and its prices for this server.
        """
        before = self.urls.get("gateway")
        started = self._call_host(
            "start_gateway",
            cluster_id=self._runner.cluster_id(cluster_id),
            model_server=model_server,
            price=Price(
                values.dollars("input_price", input_price),
                values.dollars("output_price", output_price),
            ),
            royalty_bps=None
            if royalty is None
            else values.bps("royalty", royalty, _MAX_ROYALTY_BPS),
            add=values.switch("add", add),
            resume=values.switch("resume", resume),
        )
        if before not in (None, self.urls["gateway"]):
            self._runner.warn_once(
                f"The gateway at {before} was replaced. To join it, pass add=True."
            )
        return Gateway(**started)

    def stop_toy_server(self, cluster_id: ClusterName) -> None:
        """Let a cluster's toy model fail. `start_gateway(cluster, add=True)` starts it again."""
        self._call_host("stop_toy_server", cluster_id=self._runner.cluster_id(cluster_id))

    def branch(self) -> AbstractContextManager[LocalPlatform]:
        """Undo everything that happens in a `with` block, to compare futures of the same deal.

        Chain, clock and reporter go back to the block's start, also after an error or Ctrl-C.
        Results that you have read stay usable. Other threads wait until the block ends. Refused
        with a folder, with a node of your own, and while pages or a gateway run.
        """
        return _Branch(self, self._host, self._branch_lock)

    def reset(self) -> None:
        """Go back to an empty platform. Refused with a folder, or with a node of your own."""
        self._call_host("reset")


class _Branch:
    """Not a generator: the garbage collector would end an abandoned one, and wait for the host."""

    def __init__(self, platform: LocalPlatform, host: Host, lock: BranchLock) -> None:
        self._platform = platform
        self._host = host
        self._lock = lock
        self._orders: OrderScope | None = None

    def __enter__(self) -> LocalPlatform:
        try:
            self._lock.acquire(self)
            with self._lock.calling(), interrupt_deferred():
                self._host.call("begin_branch")
                self._orders = OrderScope(self._platform.urls["chain"])
        except BaseException:
            self._leave()
            raise
        return self._platform

    def __exit__(self, *_: object) -> None:
        try:
            self._leave()
        except KeyboardInterrupt:
            # It may have come just before `_leave` could defer it.
            self._leave()
            raise

    def _leave(self) -> None:
        """Undo as much as `__enter__` has done. A second call does nothing."""
        with interrupt_deferred():
            orders = self._orders
            self._orders = None
            try:
                if orders is not None:
                    orders.discard(_BRANCH_HAS_ENDED)
                    if self._host.is_open:
                        self._platform._call_host("end_branch")
            finally:
                self._lock.release(self)


def has_failed_to_save(closed: LocalPlatform) -> bool:
    return closed._host.process.returncode == NOT_SAVED
