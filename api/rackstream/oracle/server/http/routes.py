"""Defines the public endpoints. Each parses the request, calls one function and builds the
response."""

import asyncio
from typing import Annotated, Final

from fastapi import APIRouter, Depends, Path, Query, Request, Response
from fastapi.responses import JSONResponse, StreamingResponse

from rackstream.chain.record.reporter_queries import MODELLED_ENERGY_PATH, EpochRun, ModelledEnergy
from rackstream.domain.errors import Incoherent, Malformed, OutOfRange
from rackstream.domain.signing.codec import address_bytes, parse_address, parse_digest
from rackstream.domain.telemetry import manifest_pages
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.types import JSON_SAFE_INTEGER, UINT32_MAX, ClusterId, Epoch
from rackstream.kit.service.metrics import CONTENT_TYPE
from rackstream.kit.service.web.application import get_livez
from rackstream.kit.service.web.openapi import documents, problems, read_body, request_body
from rackstream.oracle.server.http import periods, responses, schemas
from rackstream.oracle.server.queries.revenue_audit import MAX_HOURS
from rackstream.oracle.server.reporter import Reporter
from rackstream.oracle.server.samples.manifests import MAX_IN_SETS, MAX_MANIFEST_BYTES

ClusterIdPath = Annotated[
    int,
    Path(alias="id", ge=1, le=UINT32_MAX, description="The cluster's id on chain.", examples=[1]),
]
EpochPath = Annotated[
    int,
    Path(
        ge=0,
        le=UINT32_MAX,
        description="The hour, counted since 1970: epoch e starts at Unix second 3600 × e.",
        examples=[472_222],
    ),
]


def reporter_of(request: Request) -> Reporter:
    """Return the application's reporter. Raises NotStarted while it is starting."""
    reporter: Reporter = request.app.state.reporter
    reporter.require_started()
    return reporter


async def _cluster_id(
    request: Request,
    name: Annotated[
        str,
        Path(
            alias="id",
            max_length=64,
            description="The cluster's id or symbol.",
            openapi_examples={"first cluster": {"value": "1"}},
        ),
    ],
) -> int:
    return await reporter_of(request).queries.cluster_named(name)


NamedCluster = Annotated[int, Depends(_cluster_id)]
"""The cluster in the path of a route for people. Agents and peers use `ClusterIdPath`."""

_MOMENT: Final = (
    "An ISO time such as 2030-01-31T12:00, Unix seconds or milliseconds, or an epoch (hours since"
    " 1970)."
)

agents = APIRouter(tags=["agents"])
clusters = APIRouter(tags=["clusters"])
operations = APIRouter(tags=["operations"])


@agents.put(
    "/v1/clusters/{id}/gpus",
    summary="Submit the manifest of a cluster's GPUs",
    response_model=schemas.GpuSetReceipt,
    responses=problems(400, 404, 413, 422, 503),
    openapi_extra=request_body(
        {"type": "object"},
        example={
            "clusterId": 1,
            "gpus": [
                {
                    "uuid": "GPU-2c7d6b1e-0000-4c4e-9f0e-000000000001",
                    "gpuId": "0x" + "5d" * 32,
                    "agent": "0x70997970C51812dc3A010C7d01b50e0d17dc79C8",
                    "fromMs": 1_700_000_000_000,
                    "untilMs": "18446744073709551615",
                    "sampleIntervalMs": 60_000,
                }
            ],
        },
    ),
)
async def put_gpus(request: Request, cluster_id: ClusterIdPath) -> schemas.GpuSetReceipt:
    """Uploads a cluster's manifest. Anybody may upload it, but its Merkle root must equal the
    current or scheduled `gpuSetRoot` on chain. Upload a manifest of over 64 MiB in pages."""
    reporter = reporter_of(request)
    root, gpus = await reporter.manifests.put(
        ClusterId(cluster_id), await read_body(request, MAX_MANIFEST_BYTES)
    )
    return schemas.GpuSetReceipt(cluster_id=cluster_id, root="0x" + root.hex(), gpus=gpus)


@clusters.get("/v1/clusters", summary="List clusters", responses=problems(422, 503))
async def get_clusters(
    request: Request,
    offset: Annotated[
        int, Query(ge=0, le=UINT32_MAX, description="The number of clusters to skip.")
    ] = 0,
    limit: Annotated[int, Query(ge=1, le=100, description="Maximum number of clusters.")] = 50,
) -> schemas.ClusterList:
    """Lists the clusters by id, each with its newest metrics on chain."""
    total, found = await reporter_of(request).queries.clusters(offset, limit)
    return schemas.ClusterList(
        total=total, offset=offset, clusters=[responses.summary(overview) for overview in found]
    )


@clusters.get("/v1/clusters/{id}", summary="One cluster", responses=problems(404, 422, 503))
async def get_cluster(request: Request, cluster_id: NamedCluster) -> schemas.ClusterModel:
    """Returns a cluster's specification, its running totals on chain, and each agent's progress."""
    return responses.cluster(await reporter_of(request).queries.cluster(ClusterId(cluster_id)))


@clusters.get(
    "/v1/clusters/{id}/metrics",
    summary="Availability, utilisation and energy over time",
    responses=problems(404, 413, 422, 503),
)
async def get_metrics(
    request: Request,
    cluster_id: NamedCluster,
    from_: Annotated[
        periods.Moment | None,
        Query(
            alias="from",
            description=f"The start of the period. {_MOMENT} Default: a day before `to`.",
        ),
    ] = None,
    to: Annotated[
        periods.Moment | None,
        Query(description=f"The end of the period, exclusive. {_MOMENT} Default: now."),
    ] = None,
    step: Annotated[
        int | None,
        Query(
            ge=60,
            le=UINT32_MAX,
            description="The time that each point covers, in seconds. Default: five minutes, an"
            " hour or whole days, whichever first gives fewer than 1,000 points.",
        ),
    ] = None,
    by_gpu: Annotated[
        bool,
        Query(
            alias="byGpu",
            description="Whether to include each GPU's own metrics. If so, the number of GPUs"
            " times the number of points must not exceed 10,000.",
        ),
    ] = False,
    hours: Annotated[
        int | None,
        Query(
            ge=1,
            le=UINT32_MAX,
            description="The period's length in hours, ignored if both `from` and `to` are given.",
        ),
    ] = None,
    days: Annotated[
        int | None, Query(ge=1, le=UINT32_MAX, description="The same in days, instead of `hours`.")
    ] = None,
) -> schemas.MetricSeries:
    """Returns a cluster's metrics as a time series. They are computed from this reporter's samples,
    with the same formulas as reports. GPUs without samples count as down. A series has at most
    1,000 points, and never extends into the future. It leaves out the time before the cluster went
    live, and after it retired. If `from` and `to` name the same epoch, the series covers that hour.

    If `from` and `step` are multiples of 300, finished hours come from stored sums. All other time
    is computed from raw samples. If that would take over 500,000 samples, only the hours with
    stored sums are returned. If there are none, a request with `step` or `byGpu` is refused. Any
    other is widened to whole steps or hours, and leaves out the time that would still need too many
    samples. Each point names its own period.

    If an hour was simulated, or corrected by a dispute, its metrics on chain are spread evenly over
    it. With `byGpu`, a corrected hour keeps its samples.
    """
    series = reporter_of(request).time_series
    cluster = await series.watch.cluster(ClusterId(cluster_id))
    if days is not None:
        hours = 24 * days
    to = periods.end_of(from_, to, hours, now=series.clock.now())
    if from_ is None:
        from_ = periods.default_start(to, cluster.first_epoch, hours)
    is_exact = step is not None or by_gpu
    step = step or periods.default_step(from_, to)
    if is_exact:
        points = await series.points(ClusterId(cluster_id), from_, to, step, by_gpu=by_gpu)
    else:
        points = await series.nearest_points(ClusterId(cluster_id), from_, to, step)
    return responses.series(ClusterId(cluster_id), start=from_, end=to, step=step, points=points)


@clusters.get(
    MODELLED_ENERGY_PATH,
    summary="The hours whose energy was estimated, not measured",
    responses=problems(404, 422, 503),
)
async def get_modelled_energy(request: Request, cluster_id: NamedCluster) -> ModelledEnergy:
    """Lists the hours in which an agent signed any samples as `modelled`, and the simulated hours
    of a local chain. An agent does so for readings without `watts`, and for a replayed trace."""
    runs = await reporter_of(request).queries.modelled_energy(ClusterId(cluster_id))
    return ModelledEnergy(hours=[EpochRun(first_epoch=run[0], last_epoch=run[-1]) for run in runs])


@clusters.get(
    "/v1/clusters/{id}/quality",
    summary="Get a cluster's unbilled GPU time and its income from related parties",
    responses=problems(404, 413, 422, 502, 503),
)
async def get_quality(
    request: Request,
    cluster_id: NamedCluster,
    hours: Annotated[
        int,
        Query(
            ge=1,
            le=MAX_HOURS,
            description="The number of recent hours to audit, including the current one.",
        ),
    ] = 24,
) -> schemas.Quality:
    """Lists each hour's final metrics and customers' payments, newest first. It also shows how much
    was paid by parties that are declared to be related to the cluster's issuer or operator. An hour
    before the cluster's first epoch is listed only if it had payments.

    The data is read at the newest block. One request runs at a time, for up to 30 s. It can cover
    31 days, 5,000 payments and 50,000 declarations of related parties. To get the same data without
    trusting this reporter, run `rackstream cluster quality`.
    """
    found = await reporter_of(request).revenue_audit.hours(ClusterId(cluster_id), hours)
    return responses.quality(ClusterId(cluster_id), found)


@clusters.get(
    "/v1/clusters/{id}/reports/{epoch}",
    summary="A cluster's hourly report, with Merkle proofs",
    responses=problems(400, 404, 422, 503),
)
async def get_report(
    request: Request,
    cluster_id: NamedCluster,
    epoch: EpochPath,
    gpu: Annotated[
        str | None, Query(max_length=256, description="A GPU's id (0x…) or UUID.")
    ] = None,
    at_ms: Annotated[
        int | None,
        Query(
            alias="atMs",
            ge=0,
            le=JSON_SAFE_INTEGER,
            description="A sample's time in Unix milliseconds; requires `gpu`.",
        ),
    ] = None,
) -> schemas.ReportModel:
    """Returns a cluster's metrics for an epoch, with the reporters' signatures, the transaction,
    and the Merkle proof that links the metrics to the root on chain.

    Pass `gpu` and `atMs` to also get the Merkle proof of one sample. The two proofs together link
    that sample to the chain. Pass only `gpu` to get proofs of that GPU's first and last sample in
    service. The difference of their energy counters is the GPU's energy use in the epoch.
    """
    queries = reporter_of(request).queries
    if gpu is None and at_ms is not None:
        raise Malformed("gpu", gpu, "a GPU's id or UUID whenever the parameter `atMs` is given")
    detail = await queries.report(ClusterId(cluster_id), Epoch(epoch))
    samples = None
    if gpu is not None:
        samples = await queries.sample_proofs(detail, gpu, at_ms)
    return responses.report(detail, samples)


@clusters.get(
    "/v1/clusters/{id}/gpus",
    summary="The manifest of a cluster's GPUs",
    responses=documents("application/json", 400, 404, 422, 503),
    response_class=Response,
)
async def get_gpus(
    request: Request,
    cluster_id: NamedCluster,
    root: Annotated[
        str | None, Query(description="The Merkle root of an earlier or scheduled GPU manifest.")
    ] = None,
    epoch: Annotated[
        int | None,
        Query(
            ge=0,
            le=UINT32_MAX,
            description="Return the GPU manifest that applies in this epoch (hours since 1970).",
        ),
    ] = None,
    agent: Annotated[
        str | None, Query(description="Return only the GPUs of the agent with this address.")
    ] = None,
    page: Annotated[
        int | None,
        Query(
            ge=0,
            le=UINT32_MAX,
            description="The page to return, counted from 0. The response has the total in"
            " `pages`.",
        ),
    ] = None,
) -> Response:
    """Returns the current manifest, or the one selected by `root` or `epoch`. With `page`, it
    returns up to 4,096 GPUs. GPUs are normally sorted by id. They are sorted by agent if you
    request a page, or a whole manifest of over 250,000 GPUs."""
    manifests = reporter_of(request).manifests
    cluster = ClusterId(cluster_id)
    if agent is not None and page is not None:
        raise Incoherent(
            "the parameters `agent` and `page` cannot be combined: leave one out", value=page
        )
    if root is None:
        wanted_epoch = None if epoch is None else Epoch(epoch)
        digest = await manifests.root_at(cluster, wanted_epoch)
    else:
        digest = parse_digest(root, "root")
    table = await manifests.table(cluster, digest)
    body: str | bytes
    if agent is not None:
        own = address_bytes(parse_address(agent, "agent"))
        body = await asyncio.to_thread(lambda: GpuSet(cluster, table.agent_gpus(own)).to_manifest())
    elif page is not None:
        if page >= table.pages:
            raise OutOfRange("page", page, minimum=0, maximum=table.pages - 1)
        body = await asyncio.to_thread(manifest_pages.served_page, cluster, table, page)
    elif len(table) > MAX_IN_SETS:
        parts = manifest_pages.streamed(cluster, table)
        return StreamingResponse(parts, media_type="application/json")
    else:
        gpus = await manifests.with_root(cluster, digest)
        body = await asyncio.to_thread(gpus.to_manifest)
    return Response(body, media_type="application/json")


@clusters.get(
    "/v1/equivocations",
    summary="Proofs that a reporter signed two different reports",
    responses=problems(503),
)
async def get_equivocations(request: Request) -> schemas.Equivocations:
    """Lists proofs that a reporter signed conflicting reports: at most 100, newest first, and one
    per reporter and round. Submit a proof with `rackstream dispute prove-equivocation`. The
    contract then pays you half of that reporter's bond."""
    proofs = await reporter_of(request).equivocation_detector.equivocations()
    return schemas.Equivocations(equivocations=[responses.equivocation(proof) for proof in proofs])


operations.get("/livez", summary="Liveness")(get_livez)


@operations.get(
    "/readyz",
    summary="Readiness",
    response_model=schemas.Readiness,
    responses={503: {"model": schemas.Readiness}},
)
async def get_readyz(request: Request) -> Response:
    """Returns 200 if the reporter is ready, otherwise 503. Its database, chain, disk and signer
    must work, and its clock must be right. Its account must be able to pay for gas, and its key
    must be in the reporter set."""
    reporter: Reporter = request.app.state.reporter
    health = await reporter.health()
    readiness = schemas.Readiness(
        is_ready=health.is_ready,
        failures=dict(health.failures),
        database=health.failures.get("database", "ok"),
        chain=health.failures.get("chain", "ok"),
        clock=health.failures.get("clock", "ok"),
        signer=health.failures.get("signer", "ok"),
        registered=health.is_registered,
        reporter=reporter.address,
        transmitter=reporter.transmitter,
        block_number=health.block_number,
        now=health.now,
        rules=[
            schemas.RulesVersion(version=version, first_epoch=epoch)
            for version, epoch in reporter.schedule.first_epochs.items()
        ],
    )
    status = 200 if health.is_ready else 503
    return JSONResponse(readiness.model_dump(by_alias=True), status_code=status)


@operations.get(
    "/metrics",
    summary="Prometheus metrics",
    response_class=Response,
    responses=documents(CONTENT_TYPE),
)
async def get_prometheus(request: Request) -> Response:
    """Returns the reporter's metrics in the Prometheus text format, version 0.0.4."""
    reporter: Reporter = request.app.state.reporter
    return Response(reporter.metrics.text(), media_type=CONTENT_TYPE)
