"""Converts results to the response models in `schemas`."""

from collections.abc import Sequence
from typing import Final

from rackstream.base.store.posted_reports import CountedEpoch
from rackstream.domain.revenue.revenue_audit import AuditedHour
from rackstream.domain.signing.codec import json_integer, to_hex
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.telemetry.equivocation import Equivocation, SignedReport
from rackstream.domain.telemetry.figures import ClusterFigures, Totals
from rackstream.domain.telemetry.samples import sample_json, sample_leaf
from rackstream.domain.types import BPS, MAX_SPREAD_MS, ClusterId
from rackstream.kit.service.web.cluster_models import Meters, Specification
from rackstream.oracle.server.http import schemas
from rackstream.oracle.server.queries.reports import (
    ClusterDetail,
    ClusterOverview,
    ClusterReportDetail,
    SampleProof,
)
from rackstream.oracle.server.queries.time_series import Point, total_of
from rackstream.oracle.server.samples.ingest import Accepted

# Spreads the agents' sending so that a reporter gets about 500 batches (of 8 GPUs) a second.
_GPUS_PER_SPREAD_MS: Final = 4


def receipt(accepted: Accepted) -> dict[str, object]:
    """Build a `schemas.BatchReceipt` as a plain dict. Pydantic would slow each batch by 10 %."""
    batch = accepted.batch
    return {
        "batchId": to_hex(accepted.id),
        "clusterId": batch.cluster_id,
        "agent": batch.agent,
        "sequence": json_integer(batch.sequence),
        "samples": batch.sample_count,
        "throughMs": batch.through_ms,
        "receivedAtMs": accepted.received_at_ms,
        "spreadMs": min(accepted.cluster_gpus // _GPUS_PER_SPREAD_MS, MAX_SPREAD_MS),
    }


def figures(measured: ClusterFigures | Totals) -> dict[str, int | None]:
    contracted = measured.contracted_gpu_seconds

    def share(part: int) -> int | None:
        return part * BPS // contracted if contracted else None

    return {
        "contracted_gpu_seconds": contracted,
        "available_gpu_seconds": measured.available_gpu_seconds,
        "busy_gpu_seconds": measured.busy_gpu_seconds,
        "billable_gpu_seconds": measured.billable_gpu_seconds,
        "energy_wh": measured.energy_wh,
        "availability_bps": share(measured.available_gpu_seconds),
        "utilisation_bps": share(measured.busy_gpu_seconds),
        "billable_bps": share(measured.billable_gpu_seconds),
    }


def series(
    cluster_id: ClusterId, start: int, end: int, step: int, points: list[Point]
) -> schemas.MetricSeries:
    return schemas.MetricSeries.model_validate(
        {
            "cluster_id": cluster_id,
            "from": start,
            "to": end,
            "step": step,
            "total": figures(total_of(points)),
            "points": [_point(point) for point in points],
        }
    )


def _point(point: Point) -> dict[str, object]:
    return {
        "from": point.start,
        "to": point.end,
        "gpus": _gpu_seconds(point),
        "is_corrected": point.is_corrected,
        **figures(point.figures),
    }


def _gpu_seconds(point: Point) -> list[schemas.GpuSeconds] | None:
    if point.gpus is None:
        return None
    return [
        schemas.GpuSeconds(
            uuid=uuid,
            contracted_gpu_seconds=measured.contracted_ms // 1_000,
            available_gpu_seconds=measured.available_ms // 1_000,
            busy_gpu_seconds=measured.busy_bps_ms // (1_000 * BPS),
        )
        for uuid, measured in point.gpus.items()
    ]


def quality(cluster_id: ClusterId, hours: Sequence[AuditedHour]) -> schemas.Quality:
    return schemas.Quality.model_validate(
        {"cluster_id": cluster_id, "hours": [hour.to_json() for hour in hours]}
    )


def summary(overview: ClusterOverview) -> schemas.ClusterSummary:
    return schemas.ClusterSummary.model_validate(_summary(overview))


def cluster(detail: ClusterDetail) -> schemas.ClusterModel:
    overview = detail.overview
    specification = Specification.from_record(overview.spec)
    meters = Meters.from_record(
        detail.reading, is_stale=detail.is_stale, is_disputed=detail.is_disputed
    )
    agents = [
        {
            "agent": agent,
            "sequence": json_integer(progress.sequence),
            "through_ms": progress.through_ms,
        }
        for agent, progress in sorted(detail.agents.items())
    ]
    return schemas.ClusterModel.model_validate(
        {
            **_summary(overview),
            "first_epoch": overview.cluster.first_epoch,
            "retired_epoch": overview.cluster.last_epoch,
            "specification": specification,
            "meters": meters,
            "gpus_known": detail.gpus,
            "agents": agents,
        }
    )


def claim(report: SignedReport) -> schemas.ClaimModel:
    return schemas.ClaimModel.from_record(report, figures=[str(word) for word in report.figures])


def equivocation(proof: Equivocation) -> schemas.EquivocationModel:
    return schemas.EquivocationModel.from_record(
        proof, first=claim(proof.first), second=claim(proof.second)
    )


def report(
    detail: ClusterReportDetail, samples: Sequence[SampleProof] | None
) -> schemas.ReportModel:
    counted = detail.counted
    posted = detail.posted
    part = detail.part
    bound_differs = detail.bound is not None and detail.bound != counted.figures
    return schemas.ReportModel.model_validate(
        {
            "cluster_id": counted.cluster_id,
            "epoch": counted.epoch,
            "from": epoch_start(counted.epoch),
            "to": epoch_end(counted.epoch),
            "state": _state(counted),
            "reporter_set_id": posted.reporter_set_id,
            "round": posted.round,
            "root": to_hex(posted.root),
            "figures": figures(ClusterFigures.unpack(counted.figures)),
            "packed_figures": str(counted.figures),
            "bound_figures": str(detail.bound) if bound_differs else None,
            "sample_root": to_hex(part.report.sample_root) if part else None,
            "leaf": to_hex(part.report.leaf(counted.epoch)) if part else None,
            "proof": _hexes(detail.leaf_proof),
            "batch_ids": _hexes(detail.batch_ids),
            "signatures": _signatures(detail),
            "transaction": {
                "hash": to_hex(posted.tx_hash),
                "block_number": posted.block_number,
                "block_hash": to_hex(posted.block_hash),
                "transmitter": posted.transmitter,
            },
            "samples": _sample_proofs(samples),
        }
    )


def _signatures(detail: ClusterReportDetail) -> list[dict[str, object]] | None:
    if detail.signatures is None:
        return None
    return [
        {"reporter": reporter, "signature": to_hex(signature)}
        for reporter, signature in detail.signatures
    ]


def _sample_proofs(samples: Sequence[SampleProof] | None) -> list[dict[str, object]] | None:
    if samples is None:
        return None
    return [
        {
            "sample": sample_json(proven.sample),
            "leaf": to_hex(sample_leaf(proven.sample)),
            "root": to_hex(proven.root),
            "proof": _hexes(proven.proof),
        }
        for proven in samples
    ]


def _summary(overview: ClusterOverview) -> dict[str, object]:
    cluster = overview.cluster
    spec = overview.spec
    return {
        "cluster_id": overview.cluster_id,
        "status": cluster.status.name.lower(),
        "gpu_model": spec.gpu_model,
        "region": spec.region,
        "gpu_count": spec.gpu_count,
        "share": cluster.share,
        "next_epoch": overview.next_epoch,
        "last_epoch": _counted(overview.last_counted),
    }


def _counted(entry: CountedEpoch | None) -> dict[str, object] | None:
    if entry is None:
        return None
    return {
        "epoch": entry.epoch,
        "state": _state(entry),
        **figures(ClusterFigures.unpack(entry.figures)),
    }


def _hexes(digests: Sequence[bytes] | None) -> list[str] | None:
    return None if digests is None else [to_hex(digest) for digest in digests]


def _state(entry: CountedEpoch) -> str:
    if entry.is_final:
        return "final"
    return "held" if entry.is_held else "waiting"
