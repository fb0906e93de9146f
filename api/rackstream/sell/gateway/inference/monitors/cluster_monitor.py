"""Reads the on-chain state of the served clusters and models."""

import asyncio
from contextlib import suppress
from typing import Final

import structlog

from rackstream.base.clock import Clock
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import Authority, ClusterRegistry, MetricsOracle, ModelRegistry
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import (
    BadSignature,
    ConfigurationError,
    ContractReverted,
    EventsUnavailable,
    Incoherent,
    Unavailable,
    reason_of,
)
from rackstream.domain.payments.model_statement import SignedModelStatement, model_domain
from rackstream.domain.payments.prices import Quote
from rackstream.domain.payments.work import NO_MODEL
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import BPS, ClusterId
from rackstream.sell.gateway.inference.fleet import ClusterHealth, Fleet

_log = structlog.get_logger(__name__)

RELIABLE_BPS: Final = 9_500
"""The minimum availability of a reliable cluster, in basis points of the contracted time."""

_JUDGED_HOURS: Final = 24
_POLL_SECONDS: Final = 15.0
_HISTORY_SECONDS: Final = 5.0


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
        self._first_block = Platform(client, deployment).block_of(MetricsOracle.ABI)
        self._hours: dict[ClusterId, dict[int, ClusterFigures]] = {}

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
        if await self.oracle.is_stale(cluster_id):
            return ClusterHealth(is_live=True, is_reliable=False, region=region)
        hours = await self._last_day(cluster_id, cluster.first_epoch)
        available = sum(hour.available_gpu_seconds for hour in hours)
        contracted = sum(hour.contracted_gpu_seconds for hour in hours)
        is_reliable = available * BPS >= contracted * RELIABLE_BPS
        return ClusterHealth(is_live=True, is_reliable=is_reliable, region=region)

    async def _last_day(self, cluster_id: ClusterId, first_epoch: int) -> list[ClusterFigures]:
        """Return the newest final hours. Events are read only while an hour is unknown. A node that
        is slow, or has dropped them, must not stop sales: the known hours then have to do."""
        until = (await self.oracle.reading(cluster_id)).epoch + 1
        day = range(max(until - _JUDGED_HOURS, first_epoch), until)
        known = self._hours.get(cluster_id, {})
        if unknown := [epoch for epoch in day if epoch not in known]:
            events = self.oracle.newest_first(
                ["FiguresFinal"], from_block=self._first_block, first_indexed=cluster_id
            )
            try:
                async with asyncio.timeout(_HISTORY_SECONDS):
                    async for event in events:
                        epoch = event.fields["epoch"]
                        known[epoch] = ClusterFigures.unpack(event.fields["figures"])
                        if epoch <= unknown[0]:
                            break
            except (TimeoutError, EventsUnavailable) as error:
                _log.warning("uptime is incomplete", cluster=cluster_id, reason=reason_of(error))
        self._hours[cluster_id] = {epoch: known[epoch] for epoch in day if epoch in known}
        return list(self._hours[cluster_id].values())
