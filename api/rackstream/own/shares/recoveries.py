"""Says which wallets are one investor's, after lost wallets were replaced.

A recovery acts in one cluster only. So there are two answers:

- `current`: the wallet that acts and is paid in a cluster. As in the contracts, only that cluster's
  own recoveries count.
- `taxed`: the wallet on whose statement it all appears. A cluster that has not recovered a lost
  wallet, and may never do so, follows the first cluster that has.
"""

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import NamedTuple

from rackstream.domain.types import Address


class Replacement(NamedTuple):
    cluster_id: int
    lost: Address
    wallet: Address


class Recoveries:
    """The executed recoveries, oldest first."""

    def __init__(self, replacements: Iterable[Replacement] = ()) -> None:
        self.replacements = list(replacements)
        self._by_cluster = defaultdict[int, dict[Address, Address]](dict)
        self._first: dict[Address, Address] = {}
        for cluster_id, lost, wallet in self.replacements:
            self._by_cluster[cluster_id][lost] = wallet
            self._first.setdefault(lost, wallet)

    def current(self, cluster_id: int, wallet: Address) -> Address:
        """Return the wallet that acts and is paid for `wallet` in a cluster. Most are their own."""
        successors = self._by_cluster.get(cluster_id, {})
        # This ends, because a cluster never accepts a lost wallet as a replacement.
        while wallet in successors:
            wallet = successors[wallet]
        return wallet

    def replaced_by(self, owner: Address) -> list[tuple[int, Address]]:
        """List the lost wallets for which `owner` acts, each with its cluster."""
        return [
            (cluster_id, lost)
            for cluster_id, lost, _ in self.replacements
            if self.current(cluster_id, lost) == owner
        ]

    def wallets_of(self, cluster_id: int, owner: Address) -> set[Address]:
        """Return the wallets for which `owner` acts in a cluster; none if it was replaced there."""
        wallets = {owner, *self._by_cluster.get(cluster_id, ())}
        return {wallet for wallet in wallets if self.current(cluster_id, wallet) == owner}

    def taxed(self, cluster_id: int, wallet: Address) -> Address:
        """Return the wallet whose statement has what `wallet` earned and lost in a cluster."""
        successors = self._first | self._by_cluster.get(cluster_id, {})
        path = [wallet]
        while successor := successors.get(path[-1]):
            if successor in path:
                # Two clusters have replaced these wallets by each other.
                return self.current(cluster_id, wallet)
            path.append(successor)
        return path[-1]

    def taxed_with(self, cluster_id: int, holder: Address) -> set[Address]:
        """Return `holder`, and the lost wallets that its statement includes for a cluster."""
        return {holder, *(lost for lost in self._first if self.taxed(cluster_id, lost) == holder)}

    def lost_by(self, holder: Address) -> set[Address]:
        """Return the lost wallets that the statement of `holder` includes for any cluster."""
        # The id 0 stands for all clusters without a recovery.
        wallets = (self.taxed_with(cluster_id, holder) for cluster_id in (0, *self._by_cluster))
        return set[Address]().union(*wallets) - {holder}


@dataclass(frozen=True)
class Owner:
    """An investor's wallet, with the lost wallets for which it acts at one block."""

    address: Address
    recoveries: Recoveries = field(compare=False)

    @property
    def replaced(self) -> list[tuple[int, Address]]:
        """The lost wallets for which it acts, each with its cluster."""
        return self.recoveries.replaced_by(self.address)

    def wallets_in(self, cluster_id: int) -> set[Address]:
        """Return the wallets for which it acts in a cluster; none if it was replaced there."""
        return self.recoveries.wallets_of(cluster_id, self.address)

    def names_in(self, cluster_id: int) -> set[Address]:
        """Return the wallets in whose names it can claim. A lost wallet still can in its own."""
        return {self.address, *self.wallets_in(cluster_id)}

    def acts_for(self, cluster_id: int, wallet: Address) -> bool:
        return self.recoveries.current(cluster_id, wallet) == self.address

    def is_replaced_in(self, cluster_id: int) -> bool:
        return not self.acts_for(cluster_id, self.address)
