"""Finds the local chain that runs for the current folder. Commands, the library, the console and
ape's scripts all search here, and only if they would otherwise have no deployment."""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

import httpx

from rackstream.base.http.limited import LimitedClient
from rackstream.chain import deployments
from rackstream.chain.deployments import DIRECTORY, Deployment
from rackstream.chain.record import chain_mark, local_urls
from rackstream.domain.errors import RackstreamError
from rackstream.domain.types import LOCAL_CHAIN_ID

_USUAL_ANVIL: Final = "http://127.0.0.1:8545"
_USUAL_RECORDS: Final = local_urls.USUAL_FOLDER / DIRECTORY


@dataclass(frozen=True)
class RunningChain:
    """A local node, and the folder of its deployment record."""

    url: str
    records: Path

    def announcement(self) -> str:
        return f"Using the local chain at {self.url}, which is recorded in {self.records}."


def find_running(records: Path | str | None = None) -> RunningChain | None:
    """Find the chain of the record in `records`, or else of one in the usual folders."""
    return next(filter(is_running, _recorded_chains(records)), None)


def find_record_of(node: str) -> RunningChain | None:
    """Find the record of a node that `rackstream local` runs. Returns None for any other node, and
    for one whose record is in `deployments/`, where every connection looks anyway."""
    at_node = (chain for chain in _recorded_chains(None) if _plain(chain.url) == _plain(node))
    found = next(filter(is_running, at_node), None)
    return None if found is None or found.records == DIRECTORY else found


def is_running(chain: RunningChain) -> bool:
    """Whether the node answers, and has the record's mark and first contract."""
    deployment = local_deployment(chain.records)
    if deployment is None or deployment.origin is None:
        return False
    mark = chain_mark.load(chain.records)
    if mark and not _ask(chain.url, "eth_getBlockByHash", mark, False):
        return False
    return _ask(chain.url, "eth_getCode", deployment.origin.address, "latest") not in (None, "0x")


def is_answering(node: str) -> bool:
    return _ask(node, "eth_chainId") is not None


def resuming_command(records: Path | str | None) -> str | None:
    """Return the command that starts this folder's stopped chain again, if it has one."""
    found = (local_urls.load(chain.records) for chain in _recorded_chains(records))
    return next((urls.command for urls in found if urls), None)


def local_deployment(records: Path) -> Deployment | None:
    """Load a local chain's record. Returns None if it is missing or damaged."""
    try:
        return deployments.load(records, LOCAL_CHAIN_ID)
    except RackstreamError:
        return None


def _recorded_chains(records: Path | str | None) -> Iterator[RunningChain]:
    for folder in [Path(records)] if records else [DIRECTORY, _USUAL_RECORDS]:
        if known := local_urls.load(folder):
            yield RunningChain(known.chain, folder)
        if folder != _USUAL_RECORDS:
            # A deployment on the user's own Anvil records no URL.
            yield RunningChain(_USUAL_ANVIL, folder)


def _ask(node: str, method: str, *parameters: object) -> object:
    request = {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}
    try:
        with LimitedClient(trust_env=False) as http:
            return http.post(node, json=request).json()["result"]
    except httpx.HTTPError, httpx.InvalidURL, ValueError, KeyError, TypeError:
        return None


def _plain(url: str) -> str:
    return url.rstrip("/").replace("://localhost:", "://127.0.0.1:")
