"""Metrics of a very large cluster."""

from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.figures import Measured
from rackstream.domain.telemetry.roster import Roster
from rackstream.oracle.http import responses
from rackstream.oracle.queries import time_series


def test_points__a_million_gpus_and_a_step_of_a_day__does_not_overflow():
    """Each GPU is available half the time, and draws 500 W."""
    gpu_ms = 1_000_000 * 300_000
    five_minutes = Measured(*[0] * len(Measured._fields))._replace(
        contracted_ms=gpu_ms, available_ms=gpu_ms // 2, energy_mj=gpu_ms * 500
    )
    hours = [
        time_series._Part(
            at,
            at + EPOCH_MS,
            Roster(b""),
            max_watts=700,
            measure_gpu=None,
            periods=[five_minutes] * 12,
            reported=None,
            unproven=(),
        )
        for at in range(0, 24 * EPOCH_MS, EPOCH_MS)
    ]
    points = time_series._points(stored=[], windows=[(0, 86_400)], parts=hours, uuids=None)

    (point,) = responses.series(
        cluster_id=1, start=0, end=86_400, step=86_400, points=points
    ).points
    assert point.contracted_gpu_seconds == 1_000_000 * 86_400
    assert point.availability_bps == 5_000
    assert point.energy_wh == 1_000_000 * 500 * 24
