"""`rackstream oracle worker`: an extra process that accepts samples for a reporter.

A worker needs the reporter's database and a chain node, but no key. It keeps no state, so any
number of workers can run behind a load balancer, and each can be killed at any time. The reporter
itself owns and migrates the database.
"""

from fastapi import APIRouter, FastAPI, Response

from rackstream.base.clock import Clock, SystemClock
from rackstream.base.settings import OracleSettings
from rackstream.base.store.database import HEAD, Database
from rackstream.base.store.errors import DatabaseOfAnother
from rackstream.base.store.gpu_sets import GpuSetStore
from rackstream.base.store.samples.commits import CommitStore
from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import Deployment
from rackstream.chain.platform import Platform
from rackstream.domain.errors import NotStarted
from rackstream.domain.signing.eip712 import agent_domain
from rackstream.kit.service.lifecycle import retry_start, supervise
from rackstream.kit.service.web.application import get_livez, make_app
from rackstream.oracle.server.http.routes import get_prometheus
from rackstream.oracle.server.http.sample_routes import BATCH_DEFINITIONS, samples
from rackstream.oracle.server.monitoring.metrics import Metrics
from rackstream.oracle.server.onchain.chain_watch import ChainWatch, NewestBlockClock
from rackstream.oracle.server.samples.ingest import Ingest
from rackstream.oracle.server.samples.manifests import Manifests
from rackstream.oracle.server.samples.workers import Workers


class IngestWorker:
    """A separate process that accepts sample batches into a reporter's database."""

    def __init__(self, settings: OracleSettings, deployment: Deployment, database_url: str) -> None:
        chain_id = deployment.chain_id
        self._oracle = deployment.record_of("MetricsOracle")
        self._client = ChainClient(
            *settings.rpc_urls, chain_id=chain_id, origin=deployment.origin, is_following=True
        )
        self._watch = ChainWatch(Platform(self._client, deployment))
        clock: Clock = NewestBlockClock(self._watch) if settings.uses_chain_clock else SystemClock()
        self._database = Database(database_url)
        self._poll_seconds = settings.poll_seconds
        self._is_started = False
        self.metrics = Metrics()
        self._workers = Workers()
        self.ingest = Ingest(
            watch=self._watch,
            clock=clock,
            manifests=Manifests(self._watch, GpuSetStore(self._database), clock),
            store=CommitStore(self._database),
            domain=agent_domain(chain_id, self._oracle.address),
            workers=self._workers,
        )

    async def run(self) -> None:
        """Run until cancelled. Raises ConfigurationError."""
        try:
            await retry_start(self._start, lambda _: None)
            await supervise({"watch": lambda: self._watch.run(self._poll_seconds)}, self.metrics)
        finally:
            self._workers.close()
            await self._client.close()
            await self._database.close()

    def require_started(self) -> None:
        if not self._is_started:
            raise NotStarted("the worker is starting; try again")

    async def require_ready(self) -> Response:
        """Return 200 if the worker can accept samples. Otherwise raise an error, which becomes a
        503."""
        self.require_started()
        self._watch.current()
        await self._database.ping()
        return Response('{"isReady": true}', media_type="application/json")

    async def _start(self) -> None:
        await self._client.connect()
        state = await self._database.inspect()
        if state.revision != HEAD or state.identity is None:
            raise NotStarted(
                "the database is not ready for this worker: start a reporter with this database"
                " first, using the same Rackstream version"
            )
        origin = await self._client.block(self._oracle.block)
        if state.identity.contract != self._oracle.address or state.identity.origin != origin.hash:
            raise DatabaseOfAnother(str(state.identity), f"contract {self._oracle.address}")
        await self._watch.refresh()
        self._is_started = True


def create_worker_app(worker: IngestWorker) -> FastAPI:
    operations = APIRouter(include_in_schema=False)
    operations.get("/livez")(get_livez)
    operations.get("/readyz")(worker.require_ready)
    operations.get("/metrics")(get_prometheus)
    app = make_app(
        title="Rackstream reporter's worker",
        summary="Accepts signed GPU samples for a reporter.",
        routers=(samples, operations),
        definitions=BATCH_DEFINITIONS,
    )
    app.state.reporter = worker
    return app
