"""The contract release of each contract in a deployment. A deployment keeps its releases."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from rackstream.chain import contract_releases
from rackstream.chain.contract_releases import UNRELEASED, Release, ReleasedContract
from rackstream.chain.deployments import (
    MARKET,
    OFFERING,
    PER_CLUSTER,
    SHARE,
    ContractRecord,
    Deployment,
    name_in,
)
from rackstream.errors import DeploymentError, DeploymentMissing


@dataclass(frozen=True)
class DeployedReleases:
    """`current` returns the release for new deployments."""

    deployment: Deployment
    current: Callable[[], Release] = contract_releases.newest

    def by_name(self) -> dict[str, Release]:
        """The release of every contract, recorded or still to be deployed, in order of deployment.

        A new deployment uses the current release. In an existing one, missing contracts come from
        the release of the first recorded contract, or from the current one if that lacks them.
        Vehicles and facilities come from the Offering's release.
        """
        recorded, current = self.deployment.contracts, self.current()
        first = next(iter(recorded.values()), None)
        system = current if first is None else self._of_entry(first)
        releases = dict.fromkeys(system.contracts, system)
        for name in current.contracts:
            releases.setdefault(name, current)
        releases |= {name: self._of_entry(entry) for name, entry in recorded.items()}
        if OFFERING in releases:
            releases |= dict.fromkeys(PER_CLUSTER - {SHARE}, releases[OFFERING])
        return releases

    def of(self, key: str) -> Release:
        """The release of a recorded contract. Raises UnknownRelease if this version lacks it."""
        return self._of_entry(self.deployment.entry_of(key))

    def code_of(self, key: str) -> ReleasedContract:
        """A recorded contract as its release has it."""
        release = self.of(key)
        released = release.contracts.get(name_in(key))
        if released is None:
            raise DeploymentError(
                f"{key} is recorded, but release {release.name} has no such contract"
            )
        return released

    def require_complete(self) -> None:
        """Raise DeploymentMissing with the first contract that an interrupted deployment lacks.

        The market's contracts, and those from later releases than the system's, may be missing.
        """
        deployment = self.deployment
        if deployment.stablecoin is None:
            raise DeploymentMissing(deployment.chain_id, "stablecoin")
        releases = self.by_name()
        for name, release in releases.items():
            is_optional = release is not releases[SHARE] or name in {
                "TestUsd",
                *PER_CLUSTER,
                *MARKET,
            }
            if not is_optional and deployment.find(name) is None:
                raise DeploymentMissing(deployment.chain_id, name)

    def _of_entry(self, entry: ContractRecord) -> Release:
        if entry.release == UNRELEASED:
            return self.current()
        if entry.release is not None:
            return contract_releases.load(entry.release)
        unnamed = {
            key: other for key, other in self.deployment.released.items() if other.release is None
        }

        def recognised(release: Release) -> int:
            hashes = {name: code.source_hash for name, code in release.contracts.items()}
            return sum(hashes.get(name_in(key)) == unnamed[key].source_hash for key in unnamed)

        # On a tie the oldest release wins: records without release names are older than the second.
        finished = [contract_releases.load(name) for name in contract_releases.finished()]
        return max([*finished, self.current()], key=recognised)
