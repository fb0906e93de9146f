"""Makes ape's usual commands work on a local chain that was started before the console."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path
from typing import Final

import httpx
from ape import chain, networks
from ape.types import ContractType

from rackstream.chain import contract_releases, deployments
from rackstream.chain.deployments import SHARE, Deployment
from rackstream.chain.record import local_urls
from rackstream.chain.record.deployed_releases import DeployedReleases
from rackstream.deployment.network import node_url
from rackstream.errors import RackstreamError
from rackstream.library.ape_bridge import records_of
from rackstream.limited_http import LimitedClient
from rackstream.types import LOCAL_CHAIN_ID

_USUAL_ANVIL: Final = "http://127.0.0.1:8545"


def prepare(directory: Path | str | None) -> None:
    """Prepare the connected chain, if it is a local one."""
    if not chain.provider.network.is_local:
        return
    _use_foundry_provider()
    register_contracts(directory)


def _use_foundry_provider() -> None:
    """For a URL, ape chooses its provider for Geth, which can neither mine nor set the time."""
    provider = chain.provider
    if provider.name == "node" and "anvil" in provider.make_request("web3_clientVersion", []):
        _connect(node_url())


def _connect(url: str) -> None:
    settings = {"host": url, "manage_process": False}
    foundry = chain.provider.network.get_provider("foundry", provider_settings=settings)
    foundry.connect()
    networks.active_provider = foundry


def register_contracts(directory: Path | str | None) -> None:
    """Give ape the ABIs of the recorded contracts, so that `Contract(address)` finds them."""
    deployment = _local_deployment(directory)
    if (
        deployment is None
        or not chain.provider.network.is_local
        or not _has(node_url(), deployment)
    ):
        return
    releases = DeployedReleases(deployment, contract_releases.newest, allows_unreleased=False)
    shares = [(SHARE, share) for share in deployment.shares.values()]
    for name, record in (*deployment.contracts.items(), *shares):
        abi = releases.by_name()[name].contracts[name].abi
        kind = ContractType.model_validate({"contractName": name, "abi": abi})
        chain.contracts.cache_contract_type(record.address, kind)


def join_running_chain(directory: Path | str | None) -> Path | None:
    """Leave an unused chain that ape has started, for a recorded one that is running.

    Returns the folder of that chain's record, or None if the console stays where it is.
    """
    if not _is_temporary() or chain.blocks.height:
        return None
    folders = [Path(records_of(directory))]
    if folders == [deployments.DIRECTORY]:
        folders.append(local_urls.USUAL_FOLDER / deployments.DIRECTORY)
    for records in folders:
        if url := _running_url(records):
            _connect(url)
            register_contracts(records)
            return records
    return None


def how_to_connect(directory: Path | str | None) -> str | None:
    """Say how to reach the recorded local chain, if ape has started an empty one instead."""
    deployment = _local_deployment(directory)
    if deployment is None or not _is_temporary() or _has(node_url(), deployment):
        return None
    records = Path(records_of(directory))
    empty = "This console has a new, empty chain."
    if url := _running_url(records):
        return f"{empty} To reach the running one:\n  ape console --network ethereum:local:{url}"
    known = local_urls.load(records)
    if known is None:
        return None
    return f"{empty} Leave it, and first start the recorded chain:\n  {known.command}"


def _is_temporary() -> bool:
    return getattr(networks.active_provider, "process", None) is not None


def _running_url(records: Path) -> str | None:
    """Find the node of the local chain that is recorded in a folder."""
    deployment = _local_deployment(records)
    if deployment is None:
        return None
    known = local_urls.load(records)
    urls = [known.chain, _USUAL_ANVIL] if known else [_USUAL_ANVIL]
    return next((url for url in urls if _has(url, deployment)), None)


def _local_deployment(directory: Path | str | None) -> Deployment | None:
    # Each verb reports a missing or damaged record itself.
    with suppress(RackstreamError):
        return deployments.load(Path(records_of(directory)), LOCAL_CHAIN_ID)
    return None


def _has(url: str, deployment: Deployment) -> bool:
    """Whether the node at `url` answers, and has the deployment's first contract."""
    if deployment.origin is None:
        return False
    request = {
        "jsonrpc": "2.0",
        "id": 1,
        "method": "eth_getCode",
        "params": [deployment.origin.address, "latest"],
    }
    try:
        with LimitedClient(trust_env=False) as http:
            return bool(http.post(url, json=request).json()["result"] != "0x")
    except (httpx.HTTPError, ValueError, KeyError):
        return False
