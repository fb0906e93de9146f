"""Defines the connection that `rackstream.connect` returns. Its base classes have the verbs."""

from dataclasses import replace
from functools import cached_property
from typing import TYPE_CHECKING, Self, cast

from rackstream.kit.cli.run import Run
from rackstream.library import values
from rackstream.library.bridges.contracts import find_contract
from rackstream.library.running.runner import Runner
from rackstream.library.values import ClusterName
from rackstream.library.verbs.admitting import AdmittingVerbs
from rackstream.library.verbs.auditing import AuditingVerbs
from rackstream.library.verbs.importing import ImportingVerbs
from rackstream.library.verbs.investing import InvestingVerbs
from rackstream.library.verbs.operating import OperatingVerbs
from rackstream.library.verbs.prepaying import PrepayingVerbs
from rackstream.library.verbs.reading import ReadingVerbs
from rackstream.library.verbs.shortcuts import ShortcutVerbs

if TYPE_CHECKING:
    from eth_typing import ChecksumAddress
    from web3 import Web3
    from web3.contract import Contract


class PlatformClient(
    ReadingVerbs,
    InvestingVerbs,
    OperatingVerbs,
    AdmittingVerbs,
    ImportingVerbs,
    PrepayingVerbs,
    AuditingVerbs,
    ShortcutVerbs,
):
    """A connection to one platform. Threads can share it: their calls run one after another."""

    def __init__(self, runner: Runner, web3: "Web3 | None" = None) -> None:
        self._runner = runner
        self._web3 = web3

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the connection, and discard the orders that were not sent."""
        self._runner.close()

    def as_account(self, account: object) -> PlatformClient:
        """Open a second connection to this platform, which signs as `account`."""
        connection = replace(self._runner.connection, account=values.signer(account))
        return PlatformClient(Runner(connection), self._web3)

    @cached_property
    def address(self) -> str:
        """The address of the connection's account."""

        async def read(run: Run) -> str:
            return run.address

        return self._runner.fetch(read)

    @cached_property
    def web3(self) -> "Web3":
        """The `Web3` that was given to `connect`, or a new one for the connection's first node."""
        from rackstream.library.bridges.named_reverts import NamingWeb3
        from rackstream.library.bridges.web3_provider import provider_for

        return self._web3 or NamingWeb3(provider_for(self._runner.connection.urls[0]))

    @values.keywords()
    def contract(
        self, name: str, cluster: ClusterName | None = None, *, address: str | None = None
    ) -> "Contract":
        """Return a web3 contract object, by the contract's Solidity name, with its deployed ABI.

        "ClusterShare" and "Vehicle" need `cluster`. A cluster's other contracts need `address`.
        """
        name = values.text("name", name)
        address = values.optional(values.text, "address", address)
        cluster_id = None if cluster is None else self._runner.cluster_id(cluster)
        found, abi = self._runner.fetch(
            lambda run: find_contract(run.platform, name, cluster=cluster_id, address=address)
        )
        if register := self._runner.connection.register_contract:
            register(name, found, abi)
        return self.web3.eth.contract(cast("ChecksumAddress", found), abi=abi)
