"""Reads the on-chain state of the served clusters and models."""

from __future__ import annotations

import asyncio
from contextlib import suppress
from typing import Final

import structlog

from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import Authority, ClusterRegistry, MetricsOracle, ModelRegistry
from rackstream.chain.deployments import Deployment
from rackstream.chain.views import ClusterStatus
from rackstream.clock import Clock
from rackstream.domain.payments.model_statement import SignedModelStatement, model_domain
from rackstream.domain.payments.prices import BPS, Quote
from rackstream.domain.payments.work import NO_MODEL
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.errors import (
    BadSignature,
    ConfigurationError,
    ContractReverted,
    Incoherent,
    Unavailable,
)
from rackstream.gateway.inference.fleet import ClusterHealth, Fleet
from rackstream.types import ClusterId

_log = structlog.get_logger(__name__)

RELIABLE_BPS: Final = 9_500
"""The minimum availability of a reliable cluster, in basis points of the contracted time."""

_POLL_SECONDS: Final = 15.0


async def require_registered(models: ModelRegistry, quote: Quote) -> None:
    """Raise ConfigurationError if the quote names a model owner who has not registered the model.
    The contract would reject every batch that contains a charge for such a model."""
    if quote.work.model_id == NO_MODEL:
        return
    try:
        await models.owner_of(quote.work.model_id)
    except ContractReverted as refusal:
        raise ConfigurationError(
            f"the price quote of cluster {quote.cluster_id} for {quote.model!r} names a model"
            f" owner who"
            f" has not registered that model: {refusal.message}",
            value=to_hex(quote.work.model_id),
        ) from None


async def require_stated(
    models: ModelRegistry, chain_id: int, signed: SignedModelStatement
) -> None:
    """Check a signed model statement against the ModelRegistry. Raises ConfigurationError if its
    signer or weights differ from the registered ones."""
    statement = signed.statement
    domain = model_domain(chain_id, models.address)
    try:
        signed.verify(domain, *await models.owner_and_weights(statement.model_id))
    except ContractReverted:
        reason = f"{statement.owner} has not registered the model"
    except (BadSignature, Incoherent) as error:
        reason = error.message
    else:
        return
    raise ConfigurationError(
        f"the model owner's statement about {statement.name!r} is invalid: {reason}",
        value=statement.name,
    )


class ClusterMonitor:
    """Keeps the fleet informed of each cluster's health. `run` is the background loop."""

    def __init__(
        self, fleet: Fleet, client: ChainClient, deployment: Deployment, clock: Clock
    ) -> None:
        self.fleet = fleet
        self.registry = ClusterRegistry(client, deployment.address_of("ClusterRegistry"))
        self.oracle = MetricsOracle(client, deployment.address_of("MetricsOracle"))
        self.authority = Authority(client, deployment.address_of("Authority"))
        self.clock = clock

    async def run(self) -> None:
        while True:
            with suppress(Unavailable):
                await self.refresh()
            await asyncio.sleep(self.registry.client.pace(_POLL_SECONDS, 60))

    async def refresh(self) -> None:
        """Read all clusters once. Raises Unavailable or ChainError."""
        for cluster_id in self.fleet.clusters:
            try:
                health = await self._read(cluster_id)
            except ContractReverted as refusal:
                _log.warning(
                    "cluster is not registered", cluster=cluster_id, reason=refusal.message
                )
                health = ClusterHealth(is_live=False, is_reliable=False)
            if self.fleet.health.get(cluster_id) != health:
                _log.info(
                    "cluster",
                    cluster=cluster_id,
                    live=health.is_live,
                    reliable=health.is_reliable,
                )
            self.fleet.health[cluster_id] = health

    async def _read(self, cluster_id: ClusterId) -> ClusterHealth:
        cluster = await self.registry.cluster(cluster_id)
        spec, _ = await self.registry.spec_at(cluster_id, epoch_at(self.clock.now()))
        region = spec.region
        for operator in self.fleet.operators(cluster_id):
            if not await self.authority.is_operator(operator, cluster_id):
                # The quote's signer does not operate the cluster, or no longer does.
                return ClusterHealth(is_live=False, is_reliable=False, region=region)
        if cluster.status is not ClusterStatus.LIVE:
            return ClusterHealth(is_live=False, is_reliable=False, region=region)
        reading = await self.oracle.reading(cluster_id)
        contracted = reading.contracted_gpu_seconds
        is_reliable = (
            not await self.oracle.is_stale(cluster_id)
            and reading.available_gpu_seconds * BPS >= contracted * RELIABLE_BPS
        )
        return ClusterHealth(is_live=True, is_reliable=is_reliable, region=region)
