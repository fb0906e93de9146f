"""Simulates the cluster operators of `rackstream up`. They assign free GPUs to each new lease."""

from collections.abc import Mapping, Sequence

from rackstream.chain.leases.book import read_book
from rackstream.chain.leases.contract import Leases
from rackstream.domain.leases.calendar import GpuCalendar
from rackstream.domain.leases.gpu_choice import choose_gpus
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.sell.leases import plans
from rackstream.simulate.localnet.dev_accounts import Account
from rackstream.simulate.localnet.setup import offers
from rackstream.simulate.localnet.setup.actors import Actors

_HOST = "gpus.example"
"""A placeholder host. The GPUs are replayed, so there is no machine to log in to."""


class Lessors:
    """Assigns GPUs to new leases. `clusters` pairs each cluster's GPUs with its operator."""

    def __init__(self, actors: Actors, clusters: Sequence[tuple[GpuSet, Account]]) -> None:
        self._actors = actors
        self._clusters: Mapping[int, tuple[GpuSet, Account]] = {
            gpus.cluster_id: (gpus, operator) for gpus, operator in clusters
        }
        self._seen = 0

    async def assign(self) -> None:
        """Assign GPUs to new leases of the built-in offers. Leases of users' offers are skipped."""
        if not self._clusters:
            return
        chain = self._actors.chain
        platform = self._actors.platform
        count = await chain.retry(lambda: platform.get(Leases).read("leaseCount"))
        first = self._seen + 1
        self._seen = count
        for lease_id in range(first, count + 1):
            book = await chain.retry(lambda: read_book(platform))
            lease = book.lease(lease_id)
            offer = book.offers[lease.offer_id].offer
            is_standing = offer.until_epoch - offer.from_epoch == offers.HOURS
            if is_standing and lease.cluster_id in self._clusters and not lease.placements:
                gpus, operator = self._clusters[lease.cluster_id]
                calendar = GpuCalendar(book.leases_in(lease.cluster_id))
                free = [gpu.gpu_id for gpu in choose_gpus(calendar, lease, gpus, hours=lease.hours)]
                await self._actors.run(operator, plans.plan_assignment, lease_id, free, _HOST)
