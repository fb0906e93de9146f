"""Defines the library's entry points, `connect` and `deploy`."""

from __future__ import annotations

import sys
from contextlib import closing, suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from rackstream.chain.deployments import DIRECTORY
from rackstream.chain.signer import KeySigner, Signer
from rackstream.cli.deploy import deploy as deploy_verb
from rackstream.errors import ConfigurationError, Malformed
from rackstream.features.notices.reader import read_terms
from rackstream.kit.cli import profiles
from rackstream.kit.cli.connection import Connection, choose_connection
from rackstream.kit.cli.run import Run
from rackstream.kit.cli.tables import standard_output
from rackstream.library.calls import library_errors
from rackstream.library.orders import NewTerms
from rackstream.library.platform_client import PlatformClient
from rackstream.library.runner import Runner, parse
from rackstream.types import Address

if TYPE_CHECKING:
    from web3 import Web3


def connect(
    node: object = None, *, account: object = None, deployments: str | Path | None = None
) -> PlatformClient:
    """Connect to a deployment, and verify its record against the chain.

    Args:
        node: A URL, a profile's name, a `Web3` with an HTTP provider, or ape's connected provider.
            Default: RACKSTREAM_RPC_URL, or else the profile in use.
        account: An alias, or an account object of `eth_account` or ape. Default: the profile's
            account, or TEST::0 on a local chain. Reading needs no account.
        deployments: The folder or URL of the deployment record. Default: the profile's, or
            RACKSTREAM_DEPLOYMENTS_DIR, or `deployments/`, or that of any profile for this node.
    """
    connection = _connection(node, account, deployments)
    if connection.deployments == str(DIRECTORY) and not DIRECTORY.is_dir():
        stored = profiles.load().by_name.values()
        known = [profile for profile in stored if profile.rpc_url == ",".join(connection.urls)]
        connection = replace(connection, deployments=known[0].deployments) if known else connection
    runner = Runner(connection)
    try:
        runner.fetch(_check_account)
    except BaseException:
        runner.close()
        raise
    return PlatformClient(runner, _as_web3(node))


def deploy(
    node: object = None,
    *,
    account: object = None,
    deployments: str | Path | None = None,
    verbose: bool = False,
    **options: object,
) -> PlatformClient:
    """Deploy the contracts without asking for confirmation, write their record, and connect.

    If a record exists, this finishes or verifies that deployment instead of making another.
    `options` are the flags of `rackstream platform deploy`, such as `admin="0x…"` or
    `test_dollar=True`. `verbose` prints each step. The other arguments are those of `connect`.
    """
    connection = _connection(node, account, deployments)
    with closing(Runner(connection, standard_output() if verbose else None)) as runner:
        order = runner.order(deploy_verb, **parse(deploy_verb, **options))
        while True:
            with suppress(NewTerms):
                order.send()
                break
    return PlatformClient(Runner(connection), _as_web3(node))


async def _check_account(run: Run) -> Address | None:
    """Resolve the account now, so that an unknown alias fails in `connect` and not later."""
    return None if run.connection.account is None else run.address


def _connection(node: Any, account: object, deployments: str | Path | None) -> Connection:
    folder = None if deployments is None else str(deployments)
    if hasattr(node, "network_choice"):
        from rackstream.cli.ape_bridge import ape_connection

        if node is not node.network_manager.active_provider:
            raise ConfigurationError("this provider is not the one that ape is connected to")
        with library_errors():
            return replace(ape_connection(folder, None), account=_signer(account))
    if _as_web3(node) is not None:
        node = str(getattr(node.provider, "endpoint_uri", None) or "ipc://")
    if not isinstance(node, str | None):
        raise Malformed("node", node, "a URL, a profile’s name, a Web3 or ape’s provider")
    url, profile = (node, None) if node and "://" in node else (None, node)
    chosen = choose_connection(
        profile=profile, rpc_url=url, network=None, deployments=folder, account=None
    )
    return replace(chosen, account=_signer(account) or chosen.account, read_notices=read_terms)


def _as_web3(node: object) -> Web3 | None:
    # Avoid importing web3, which takes a second. A caller with a Web3 has imported it.
    web3 = sys.modules.get("web3")
    return node if web3 and isinstance(node, web3.Web3) else None


def _signer(account: Any) -> str | Signer | None:
    if account is None or isinstance(account, str | Signer):
        return account
    if hasattr(account, "alias"):
        from rackstream.deployment.network import signer_of

        return signer_of(account)
    if hasattr(account, "key"):
        return KeySigner(Address(account.address), lambda: bytes(account.key))
    # The value is not shown, because it could be a private key.
    raise Malformed("account", type(account), "an alias, an eth-account or an ape account")
