"""Rackstream: income-bearing shares of GPU clusters.

    with rackstream.connect("http://127.0.0.1:8545", account="TEST::10") as platform:
        print(platform.clusters())

`__all__` lists what programs may rely on. Each name is imported at its first use.
"""

TYPE_CHECKING = False
if TYPE_CHECKING:
    from rackstream.chain.plan import OutOfDate
    from rackstream.errors import RackstreamError
    from rackstream.library.connecting import connect, deploy
    from rackstream.library.orders import NewTerms, Order, Outcome
    from rackstream.library.platform_client import PlatformClient

    __version__: str

__all__ = [
    "NewTerms",
    "Order",
    "OutOfDate",
    "Outcome",
    "PlatformClient",
    "RackstreamError",
    "__version__",
    "connect",
    "deploy",
]

_MODULES = {
    "NewTerms": "library.orders",
    "Order": "library.orders",
    "OutOfDate": "chain.plan",
    "Outcome": "library.orders",
    "PlatformClient": "library.platform_client",
    "RackstreamError": "errors",
    "connect": "library.connecting",
    "deploy": "library.connecting",
}


def __getattr__(name: str) -> object:
    from importlib import import_module

    if name == "__version__":
        return import_module("rackstream.version").VERSION
    if name not in _MODULES:
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    return getattr(import_module(f"rackstream.{_MODULES[name]}"), name)


def __dir__() -> list[str]:
    return __all__
