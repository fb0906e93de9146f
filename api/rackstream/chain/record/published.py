"""Deployment records that are published at a URL, for investors and other parties without the file.

A record from the network proves nothing by itself, because a forger could also forge its hashes.

1. Download the record. If its server cannot be reached, use the local copy (step 4).
2. Compare the record with the local copy. A later record may add contracts, but change none.
3. Verify what is new on the connected chain: the chain id, the code at each address, and that each
   contract was created from the code of a release (`verification.py`).
4. Keep a verified copy in the user's data folder.

These checks do not prove that the contracts are the issuer's, because anybody can deploy the same
code. So on first use, the user is asked to compare the ClusterRegistry's address with the address
that the issuer gave.
"""

import hashlib
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import httpx
from platformdirs import user_data_path

from rackstream.base.http.limited import ResponseTooLarge
from rackstream.base.option_names import option
from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.chain.record import downloads
from rackstream.chain.record.verification import RecordMismatch, findings
from rackstream.domain.errors import (
    ConfigurationError,
    DeploymentMalformed,
    DeploymentMissing,
    reason_of,
)
from rackstream.domain.redaction import host_of


async def verified_folder(client: ChainClient, url: str, warn: Callable[[str], None]) -> Path:
    """Download and verify the deployment record at `url`. Returns the folder of its local copy.

    Raises ConfigurationError if the download fails and there is no copy, or if the record
    contradicts the copy. Raises DeploymentMalformed if the record is invalid, and RecordMismatch if
    it differs from the chain.
    """
    folder = _folder_of(url)
    chain_id = client.chain_id
    known = _load(folder, chain_id)
    try:
        content = downloads.download(url)
    except ResponseTooLarge as error:
        raise DeploymentMalformed(
            host_of(url), f"it has more than {downloads.MAX_BYTES} bytes"
        ) from error
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        if known is None:
            raise ConfigurationError(
                f"the deployment record cannot be downloaded from {host_of(url)}:"
                f" {reason_of(error)}. Check the URL, or name a folder that has the record with"
                f" {option('deployments')}",
                value=host_of(url),
            ) from error
        warn(f"{host_of(url)} does not answer; the saved copy of its deployment record is used")
        return folder
    published = replace(deployments.parse(content, chain_id, host_of(url)), pending=None)
    if published == known:
        return folder
    if known is not None:
        require_addition(known, published, url, folder)
    platform = Platform(client, published)
    platform.releases.require_complete()
    if found := await findings(platform):
        raise RecordMismatch(f"The record from {host_of(url)}", found)
    deployments.save(folder, published)
    if known is None:
        registry = published.address_of("ClusterRegistry")
        warn(
            f"The record from {host_of(url)} matches chain {chain_id}. Anybody can deploy such"
            " contracts: before you pay anything, compare the ClusterRegistry's address with the"
            f" one that the issuer names, {registry}"
        )
    return folder


def _root() -> Path:
    return user_data_path("rackstream") / "records"


def _folder_of(url: str) -> Path:
    return _root() / hashlib.sha256(url.encode()).hexdigest()[:16]


def _load(folder: Path, chain_id: int) -> Deployment | None:
    try:
        return deployments.load(folder, chain_id)
    except DeploymentMissing:
        return None


def require_addition(known: Deployment, published: Deployment, url: str, folder: Path) -> None:
    """Raise ConfigurationError unless `published` only adds contracts to `known`."""
    after = _entries(published)
    changed = [name for name, entry in _entries(known).items() if after.get(name) != entry]
    if changed:
        raise ConfigurationError(
            f"the deployment record from {host_of(url)} has changed since it was verified:"
            f" {', '.join(changed)}. Deployed contracts never change, so ask the issuer why."
            f" To accept the new record, delete {folder}",
            value=changed,
        )


def _entries(deployment: Deployment) -> dict[str, object]:
    shares = {f"share of cluster {key}": entry for key, entry in deployment.shares.items()}
    return {"stablecoin": deployment.stablecoin, **deployment.singletons, **shares}
