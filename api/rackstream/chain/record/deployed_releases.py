"""Finds the release of each contract in a deployment. A contract's release never changes."""

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from rackstream.chain import contract_releases
from rackstream.chain.contract_releases import UNRELEASED, Release, ReleasedContract
from rackstream.chain.deployments import (
    FINANCING,
    MARKET,
    PER_CLUSTER,
    PREPAYMENTS,
    SHARE,
    ContractRecord,
    Deployment,
    name_in,
)
from rackstream.domain.errors import DeploymentError, DeploymentMissing
from rackstream.domain.types import LOCAL_CHAIN_ID

_METADATA_BYTES: Final = 53
"""The length of the metadata that ends a contract's code. It contains the hash of the sources."""


@dataclass(frozen=True)
class DeployedReleases:
    """Determines which contract release each of a deployment's contracts comes from. `current`
    returns the newest release, which may be unfinished."""

    deployment: Deployment
    current: Callable[[], Release] = contract_releases.newest
    allows_unreleased: bool = False

    def for_new(self) -> Release:
        """Choose the release from which new contracts are deployed.

        Normally this is the newest finished release, because later versions of this package cannot
        verify unreleased contracts. But a local chain gets the current contracts, even if they are
        unreleased. So does a chain that allows unreleased contracts or already has some.

        An older platform gets the last release that works on it.
        """
        deployment = self.deployment
        current = self.current()
        last = deployment.last_release
        if last is not None and last != contract_releases.LAST_COMPATIBLE.get(current.name):
            return contract_releases.load(last)
        recorded = {entry.release for entry in deployment.contracts.values()}
        is_local = deployment.chain_id == LOCAL_CHAIN_ID
        if is_local or self.allows_unreleased or UNRELEASED in recorded:
            return current
        return contract_releases.load(contract_releases.finished()[-1])

    def by_name(self) -> dict[str, Release]:
        """Map each contract's name to its release, including contracts that are not deployed yet.

        An undeployed contract gets the same release as the first recorded contract. If nothing is
        recorded, or if that release lacks the contract, `for_new` chooses the release. It always
        chooses for new Vehicles, so that they get every fix that works on the platform.
        """
        recorded = self.deployment.contracts
        current = self.for_new()
        first = next(iter(recorded.values()), None)
        system = current if first is None else self._of_entry(first)
        releases = dict.fromkeys(system.contracts, system)
        for name in current.contracts:
            releases.setdefault(name, current)
        releases |= {name: self._of_entry(entry) for name, entry in recorded.items()}
        return releases | dict.fromkeys(FINANCING & current.contracts.keys(), current)

    def find_by_code(self, name: str, code: bytes) -> Release | None:
        """Identify the release of deployed `code` by the source hash at its end; None if unknown.

        This identifies a contract, but does not prove that it is genuine.
        """
        finished = map(contract_releases.load, reversed(contract_releases.finished()))
        for release in (self.current(), *finished):
            released = release.contracts.get(name)
            if code and released and code[-_METADATA_BYTES:] in released.creation_code:
                return release
        return None

    def of(self, key: str) -> Release:
        """Return a recorded contract's release. Raises UnknownRelease if this package lacks it."""
        return self._of_entry(self.deployment.entry_of(key))

    def code_of(self, key: str) -> ReleasedContract:
        """Return a recorded contract's ABI and creation code, from its release."""
        release = self.of(key)
        released = release.contracts.get(name_in(key))
        if released is None:
            raise DeploymentError(
                f"{key} is in the deployment record, but release {release.name} has no such"
                f" contract"
            )
        return released

    def require_complete(self) -> None:
        """Raise DeploymentMissing if an interrupted deployment still lacks a required contract.

        The market's contracts, Prepayments, and those added in later releases, are optional.
        """
        deployment = self.deployment
        if deployment.stablecoin is None:
            raise DeploymentMissing(deployment.chain_id, "stablecoin")
        releases = self.by_name()
        optional = {"TestUsd", PREPAYMENTS, *PER_CLUSTER, *MARKET}
        for name, release in releases.items():
            is_added_later = release is not releases[SHARE]
            is_required = not is_added_later and name not in optional
            if is_required and deployment.find(name) is None:
                raise DeploymentMissing(deployment.chain_id, name)

    def _of_entry(self, entry: ContractRecord) -> Release:
        if entry.release == UNRELEASED:
            return self.current()
        if entry.release is not None:
            return contract_releases.load(entry.release)
        return self._of_unnamed()

    def _of_unnamed(self) -> Release:
        """Find the release of the entries that name none: the one that matches most of them."""
        unnamed = {
            key: other for key, other in self.deployment.released.items() if other.release is None
        }

        def count_matches(release: Release) -> int:
            hashes = {name: code.source_hash for name, code in release.contracts.items()}
            matches = [
                key
                for key, entry in unnamed.items()
                if hashes.get(name_in(key)) == entry.source_hash
            ]
            return len(matches)

        # On a tie the oldest release wins, because only the first release's records lack names.
        finished = [contract_releases.load(name) for name in contract_releases.finished()]
        return max([*finished, self.current()], key=count_matches)
