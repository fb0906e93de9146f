"""Finds the clusters' own contracts, which a deployment record need not list."""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from rackstream.chain.abi import contract_abi
from rackstream.chain.call_program import CodeRunner, call_all
from rackstream.chain.deployments import Deployment
from rackstream.domain.errors import UndecodableAnswer
from rackstream.domain.types import Address


async def cluster_contracts(
    client: CodeRunner, deployment: Deployment, block: int
) -> list[Address]:
    """List all share tokens, then the Vehicles and their contracts. A call that fails adds nothing:
    older Vehicles lack some functions."""

    async def read(contract: str, name: str, targets: Sequence[tuple[Any, ...]]) -> list[Any]:
        function = contract_abi(contract).functions[name]
        calls = [(address, function.encode(arguments)) for address, *arguments in targets]
        values: list[Any] = []
        for answer in await call_all(client, calls, block):
            with suppress(UndecodableAnswer):
                values += function.decode(answer) if isinstance(answer, bytes) else ()
        return values

    registry = deployment.find("ClusterRegistry")
    if registry is None:
        return []
    count = sum(await read("ClusterRegistry", "clusterCount", [(registry.address,)]))
    ids = range(1, count + 1)
    clusters = await read("ClusterRegistry", "cluster", [(registry.address, n) for n in ids])
    found = [cluster.share for cluster in clusters]
    if offering := deployment.find("Offering"):
        offers = await read("Offering", "totalsOf", [(offering.address, n) for n in ids])
        found += (offer.vehicle for offer in offers)
        # A Vehicle could name any busy contract. The registrar vets it before a subscription.
        vetted = [(offer.vehicle,) for offer in offers if offer.subscribedShares]
        for facilities in await read("Vehicle", "facilities", vetted):
            found += facilities
        for name in ("governor", "covenants", "auction"):
            found += await read("Vehicle", name, vetted)
    return [address for address in found if int(address, 16) and address != deployment.stablecoin]
