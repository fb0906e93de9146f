import gzip
from pathlib import Path

import pytest

from rackstream.domain.errors import TableRefused
from rackstream.domain.types import EnergySource
from rackstream.oracle.agent.sources.trace import TraceSource
from rackstream.oracle.recordings.files import load_trace
from rackstream.oracle.recordings.replay import PowerModel, Replay

TRACE_CSV = "value,timestamp_anon,container_ip\n" + "".join(
    f"{index % 100},{600 + index * 60},{name}\n" for index in range(200) for name in "ab"
)
HOUR_MS = 3_600_000


def written(path: Path, content: bytes) -> Path:
    path.write_bytes(content)
    return path


def replay_of_200_minutes(
    tmp_path: Path, start_ms: int, after_ms: int | None = None
) -> TraceSource:
    trace = load_trace(written(tmp_path / "trace.csv", TRACE_CSV.encode()))
    return TraceSource(Replay(trace, PowerModel(100, 700), anchor_ms=start_ms), after_ms)


@pytest.mark.parametrize("name", ["trace.csv", "trace.csv.gz", "trace"])
@pytest.mark.parametrize("is_compressed", [False, True])
def test_load_trace__compressed_or_not_whatever_its_name__is_read(tmp_path, name, is_compressed):
    """The trace has 200 rows for each of two GPUs."""
    content = gzip.compress(TRACE_CSV.encode()) if is_compressed else TRACE_CSV.encode()
    trace = load_trace(written(tmp_path / name, content))
    assert trace.name == name
    assert trace.rows == 400
    assert len(trace.series) == 2


def test_load_trace__no_file__is_refused_by_name(tmp_path):
    with pytest.raises(TableRefused, match=r"nowhere\.csv cannot be read"):
        load_trace(tmp_path / "nowhere.csv")


def test_load_trace__empty_file__is_refused(tmp_path):
    with pytest.raises(TableRefused, match="row 1: the file is empty"):
        load_trace(written(tmp_path / "trace.csv", b""))


def test_load_trace__cut_off__is_refused_with_a_row(tmp_path):
    content = gzip.compress(TRACE_CSV.encode())
    with pytest.raises(TableRefused, match="the compressed file is damaged") as refused:
        load_trace(written(tmp_path / "trace.csv.gz", content[:-20]))
    assert refused.value.row is not None


def test_load_trace__damaged__is_refused_with_a_row(tmp_path):
    content = bytearray(gzip.compress(TRACE_CSV.encode()))
    content[-8] ^= 0xFF
    with pytest.raises(TableRefused, match="the compressed file is damaged") as refused:
        load_trace(written(tmp_path / "trace.csv.gz", bytes(content)))
    assert refused.value.row is not None


def test_load_trace__not_utf8__is_refused_with_a_row(tmp_path):
    content = b"value,timestamp_anon,container_ip\n1,0,\xff\xfe\n"
    with pytest.raises(TableRefused, match="not UTF-8") as refused:
        load_trace(written(tmp_path / "trace.csv", content))
    assert refused.value.row is not None


async def test_collect__before_the_start__gives_nothing(tmp_path):
    source = replay_of_200_minutes(tmp_path, start_ms=HOUR_MS // 2)
    assert await source.collect(HOUR_MS // 2 - 1) is None
    assert source.energy_source is EnergySource.MODELLED


async def test_collect__clock_moves__returns_samples_up_to_it(tmp_path):
    """Two GPUs have one sample per minute each."""
    start_ms = HOUR_MS // 2
    source = replay_of_200_minutes(tmp_path, start_ms)

    async def new_samples(elapsed_ms):
        collected = await source.collect(start_ms + elapsed_ms)
        assert collected.through_ms == start_ms + elapsed_ms
        return len(collected.samples)

    assert await new_samples(elapsed_ms=0) == 2
    assert await new_samples(elapsed_ms=59_999) == 0
    assert await new_samples(elapsed_ms=60_000) == 2
    assert await source.collect(start_ms + 60_000) is None  # the clock has not moved
    assert await new_samples(elapsed_ms=5 * 60_000) == 2 * 4


async def test_collect__far_behind__gives_an_epoch_at_a_time(tmp_path):
    source = replay_of_200_minutes(tmp_path, start_ms=HOUR_MS // 2)
    found = []
    while collected := await source.collect(5 * HOUR_MS):
        found.append((collected.through_ms, len(collected.samples)))
    # Two GPUs, 200 minutes from 00:30. A sample on the hour goes with the hour that ends.
    assert found == [
        (HOUR_MS, 2 * 31),
        (2 * HOUR_MS, 2 * 60),
        (3 * HOUR_MS, 2 * 60),
        (4 * HOUR_MS, 2 * 49),
        (5 * HOUR_MS, 0),
    ]


async def test_collect__long_after_the_end__declares_it_at_once(tmp_path):
    source = replay_of_200_minutes(tmp_path, start_ms=HOUR_MS // 2, after_ms=4 * HOUR_MS)
    collected = await source.collect(100_000 * HOUR_MS)
    assert collected is not None
    assert collected.samples == []
    assert collected.through_ms == 100_000 * HOUR_MS


async def test_collect__restarted__continues_at_the_same_place(tmp_path):
    first = replay_of_200_minutes(tmp_path, start_ms=HOUR_MS // 2)
    before = await first.collect(HOUR_MS - 1_000)
    later = await first.collect(HOUR_MS)

    assert before is not None
    again = replay_of_200_minutes(tmp_path, start_ms=HOUR_MS // 2, after_ms=before.through_ms)
    assert await again.collect(HOUR_MS) == later
    await again.close()


async def test_collect__clock_jumps_over_an_epochs_end__declares_the_end_first(tmp_path):
    source = replay_of_200_minutes(tmp_path, start_ms=HOUR_MS // 2)
    # Behind the last sample of the epoch, ten seconds before its end.
    await source.collect(HOUR_MS - 10_000)
    first = await source.collect(HOUR_MS + 290_000)

    assert first is not None
    assert first.through_ms == HOUR_MS
    then = await source.collect(HOUR_MS + 290_000)
    assert then is not None
    assert then.through_ms == HOUR_MS + 290_000
    assert {sample.at_ms for sample in first.samples} == {HOUR_MS}
    assert {sample.at_ms for sample in then.samples} == {
        HOUR_MS + minute * 60_000 for minute in range(1, 5)
    }
