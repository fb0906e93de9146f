import hashlib

import pytest

from rackstream.domain.errors import OutOfRange
from rackstream.oracle.recordings.gpu_trace import read_trace
from rackstream.oracle.recordings.synthetic import self_made_rows, self_made_trace


def test_self_made_trace__default__is_labelled_and_resembles_a_cluster():
    """Four of the 24 GPUs start three hours late and end four hours early."""
    trace = self_made_trace()
    assert trace.name == "self-made"
    assert len(trace.series) == 24
    assert {series.interval_ms for series in trace.series} == {60_000}
    assert all("self-made" in series.identity for series in trace.series)
    assert trace.end_ms - trace.start_ms == 86_400_000
    # Some come late, some miss samples, all are busy at times.
    assert sum(series.from_ms > trace.start_ms for series in trace.series) == 4
    samples_per_day = 24 * 60 + 1  # One a minute, including both ends.
    scheduled_samples = 24 * samples_per_day - 4 * (3 + 4) * 60
    assert 0 < scheduled_samples - trace.samples < 1_000
    assert all(0 < max(series.busy_bps) <= 10_000 for series in trace.series)


def test_self_made_rows__any_machine__are_deterministic():
    text = "".join(self_made_rows())
    assert hashlib.sha256(text.encode()).hexdigest() == (
        "788051978fb9dc36aa4ef90d92e0001564d1d72f75bf3df3fa2277bad9a8baa7"
    )


def test_self_made_trace__its_rows_as_a_file__give_the_same_trace():
    size = {"gpus": 5, "hours": 6, "interval_seconds": 120}

    assert self_made_trace(**size) == read_trace(self_made_rows(**size), "self-made")


def test_self_made_trace__other_sizes__has_them():
    trace = self_made_trace(gpus=3, hours=2, interval_seconds=30)
    assert len(trace.series) == 3
    assert trace.interval_ms == 30_000
    assert trace.end_ms - trace.start_ms == 7_200_000


@pytest.mark.parametrize("change", [{"gpus": 0}, {"hours": 0}, {"interval_seconds": 301}])
def test_self_made_rows__out_of_range__is_refused_by_name(change):
    with pytest.raises(OutOfRange, match=next(iter(change))):
        self_made_rows(**change)
