"""Opens an offering on a local chain. The library, the demo and the scenarios all use it."""

import hashlib
from collections.abc import Mapping
from functools import partial
from typing import Final, Protocol

from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.domain.types import Address
from rackstream.finance.offerings import creation
from rackstream.library.shortcuts.role_play import Planner
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.clusters.offering_terms import CharterTerms

DELIVERY_NOTE: Final = hashlib.sha256(b"delivery note").digest()


class Act(Protocol):
    """Sends the steps of `planner(platform, sender, *arguments)`, signed by `sender`."""

    async def __call__(self, sender: Address, planner: Planner, /, *arguments: object) -> None: ...


async def open_offering(
    act: Act,
    cluster_id: int,
    cluster: ClusterFile,
    *,
    registrar: Address,
    sponsor: Address,
    trustee: Address,
) -> None:
    """Register a cluster as `cluster_id`, fix its terms, and open the subscriptions."""
    await act(registrar, partial(creation.create, beyond_income=True), cluster, sponsor, trustee)
    await act(sponsor, creation.finalize, cluster_id, cluster)
    await act(registrar, _open_funding, cluster_id)


async def _open_funding(platform: Platform, _: Address, cluster_id: int) -> Plan:
    return Plan.of(await creation.funding_step(platform, cluster_id))


def plain_charter(
    spec: Mapping[str, bytes | int], *, operator: Address, transfer_agent: Address, test_epochs: int
) -> CharterTerms:
    """Build a charter without holding rules. It caps running costs at those in `spec`."""
    return CharterTerms(
        operator=operator,
        transfer_agent=transfer_agent,
        max_tariff=int(spec["tariffUsd6PerKwh"]),
        max_contracted_rate=int(spec["contractedRateUsd6PerGpuHour"]),
        test_epochs=test_epochs,
        min_holding=0,
        max_holding=0,
        max_holders=0,
        locked_until=(0, 0, 0),
        excluded_countries=(),
    )
