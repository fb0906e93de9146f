from fractions import Fraction
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.errors import InvalidInput
from rackstream.domain.signing.codec import gpu_id_of, to_address
from rackstream.domain.telemetry.figures import measure
from rackstream.domain.telemetry.samples import canonical_samples
from rackstream.domain.types import STILL_IN_SERVICE_MS, ClusterId
from rackstream.oracle.recordings.gpu_trace import Trace, read_trace
from rackstream.oracle.recordings.replay import PowerModel, Replay, gpu_set_of_trace
from tests.support.search import searched

POWER = PowerModel(idle_watts=100, peak_watts=700)
AGENTS = [to_address(bytes([number]) * 20) for number in (1, 2, 3)]
ANCHOR_MS = 1_800_000_000_000


def trace_of(**containers: list[tuple[int, str]]) -> Trace:
    """Containers by name: (second, percent) each."""
    lines = ["value,timestamp_anon,container_ip\n"]
    for name, samples in containers.items():
        lines += [f"{percent},{second},{name}\n" for second, percent in samples]
    return read_trace(lines, "test")


def steady(percent: str, count: int = 20, start: int = 1_000) -> list[tuple[int, str]]:
    return [(start + 60 * index, percent) for index in range(count)]


TRACE = trace_of(
    a=steady("50"), b=steady("25.5", 15, start=1_300), c=steady("0"), d=[(1_000, "100")]
)


def test_between__whole_replay__is_the_trace_from_the_anchor_on():
    """The GPUs a, b and c have 20, 15 and 20 samples. b starts five minutes late, at 25.5 %."""
    samples = Replay(TRACE, POWER, anchor_ms=ANCHOR_MS).between(after_ms=0, until_ms=2 * ANCHOR_MS)
    assert len(samples) == TRACE.samples == 20 + 15 + 20
    assert samples == sorted(samples, key=lambda sample: (sample.at_ms, sample.gpu))
    of_b = [sample for sample in samples if sample.gpu == gpu_id_of("b")]
    assert [sample.at_ms for sample in of_b] == [
        ANCHOR_MS + 300_000 + 60_000 * index for index in range(15)
    ]
    assert {(sample.busy_bps, sample.billable_bps, sample.xid) for sample in of_b} == {
        (2_550, 2_550, 0)
    }


def test_between__no_anchor__keeps_the_recorded_times():
    assert (
        Replay(TRACE, POWER).between(after_ms=0, until_ms=1_000_000)[0].at_ms
        == TRACE.start_ms
        == 1_000_000
    )


def test_between__not_billable__has_no_billable_time():
    samples = Replay(TRACE, POWER, is_billable=False).between(after_ms=0, until_ms=ANCHOR_MS)
    assert {sample.billable_bps for sample in samples} == {0}


@pytest.mark.property
@searched(100)
@given(
    st.lists(st.integers(-100_000, 4_000_000), min_size=2, max_size=30).map(sorted),
    st.booleans(),
)
def test_between__consecutive_windows__are_the_whole(edges, is_repeated):
    def replay() -> Replay:
        return Replay(TRACE, POWER, anchor_ms=0, is_repeated=is_repeated)

    pieces = replay()
    found = [
        sample
        for earlier, later in pairwise(edges)
        for sample in pieces.between(after_ms=earlier, until_ms=later)
    ]
    assert found == replay().between(after_ms=edges[0], until_ms=edges[-1])


@pytest.mark.property
@searched(100)
@given(st.integers(-100_000, 4_000_000), st.booleans())
def test_next_after__any_time__is_the_next_sample(moment, is_repeated):
    replay = Replay(TRACE, POWER, anchor_ms=0, is_repeated=is_repeated)
    following = replay.next_after(moment)
    later = replay.between(after_ms=moment, until_ms=6_000_000)
    assert following == (later[0].at_ms if later else None)


def test_between__energy_counter__is_power_times_covered_time():
    """The GPUs draw 100 to 700 W, and are 50 %, 25.5 % and 0 % busy. Samples are a minute apart."""
    samples = Replay(TRACE, POWER, anchor_ms=0).between(after_ms=-1, until_ms=10**9)
    for name, busy in (("a", "0.5"), ("b", "0.255"), ("c", "0")):
        watts = 100 + (700 - 100) * Fraction(busy)
        counters = [sample.energy_mj for sample in samples if sample.gpu == gpu_id_of(name)]
        assert counters == [60_000 * watts * index for index in range(len(counters))]


def test_between__missing_samples__add_no_energy():
    """Each sampled minute at 400 W adds 24,000,000 mJ."""
    samples = [sample for sample in steady(percent="50") if sample[0] not in (1_120, 1_180, 1_240)]
    counters = [
        sample.energy_mj
        for sample in Replay(trace_of(a=samples), POWER).between(after_ms=0, until_ms=10**9)
    ]
    assert counters[1:4] == [24_000_000, 48_000_000, 72_000_000]


def test_between__repeated__continues_time_and_counters():
    """The trace has 20 minutes of steady load. Over 30 repeats, every step is the same."""
    replay = Replay(TRACE, POWER, anchor_ms=0, is_repeated=True)
    for name in "abc":
        samples = [
            sample
            for sample in replay.between(after_ms=-1, until_ms=30 * 20 * 60_000)
            if sample.gpu == gpu_id_of(name)
        ]
        assert samples[0].at_ms == 0
        assert {later.at_ms - earlier.at_ms for earlier, later in pairwise(samples)} == {60_000}
        assert (
            len({later.energy_mj - earlier.energy_mj for earlier, later in pairwise(samples)}) == 1
        )


def test_between__all_parts__are_the_whole_without_overlap():
    whole = Replay(TRACE, POWER).between(after_ms=0, until_ms=ANCHOR_MS)
    parts = [
        Replay(TRACE, POWER, part=part, parts=2).between(after_ms=0, until_ms=ANCHOR_MS)
        for part in (0, 1)
    ]
    assert sorted(parts[0] + parts[1]) == sorted(whole)
    assert not {sample.gpu for sample in parts[0]} & {sample.gpu for sample in parts[1]}


def test_replay__more_agents_than_containers__is_refused():
    with pytest.raises(InvalidInput, match="3 GPUs, which leaves none for agent 3 of 4"):
        Replay(TRACE, POWER, part=3, parts=4)


def test_gpu_set_of_trace__agents__are_those_of_the_parts():
    gpus = gpu_set_of_trace(ClusterId(1), TRACE, AGENTS[:2], anchor_ms=ANCHOR_MS)
    for part, agent in enumerate(AGENTS[:2]):
        spoken_for = {gpu.gpu_id for gpu in TRACE.part(part, 2)}
        assert {gpu.gpu_id for gpu in gpus.agent_gpus(agent)} == spoken_for


def test_gpu_set_of_trace__windows__are_first_to_last_sample():
    """The trace spans 19 minutes, and b starts after five."""
    gpus = gpu_set_of_trace(ClusterId(1), TRACE, AGENTS[:1], anchor_ms=ANCHOR_MS)
    windows = {gpu.uuid: (gpu.from_ms - ANCHOR_MS, gpu.until_ms - ANCHOR_MS) for gpu in gpus}
    assert windows == {"a": (0, 1_140_000), "b": (300_000, 1_140_000), "c": (0, 1_140_000)}
    assert {gpu.sample_interval_ms for gpu in gpus} == {60_000}


def test_gpu_set_of_trace__repeated__stays_in_service_from_the_anchor_on():
    gpus = gpu_set_of_trace(ClusterId(1), TRACE, AGENTS[:1], anchor_ms=ANCHOR_MS, is_repeated=True)
    assert {(gpu.from_ms, gpu.until_ms) for gpu in gpus} == {(ANCHOR_MS, STILL_IN_SERVICE_MS)}


@pytest.mark.parametrize("agents", [0, 4])
def test_gpu_set_of_trace__too_few_or_many_agents__is_refused(agents):
    with pytest.raises(InvalidInput, match=f"{agents} agents for 3 GPUs"):
        gpu_set_of_trace(ClusterId(1), TRACE, (AGENTS * 2)[:agents])


def test_replay__measured__has_the_traces_utilisation_and_no_downtime():
    """GPU a runs for 1,140 s at 50 % and 400 W, b for 840 s at 25.5 % and 253 W, and c idles for
    1,140 s at 100 W."""
    gpus = gpu_set_of_trace(ClusterId(1), TRACE, AGENTS[:1], anchor_ms=ANCHOR_MS)
    end_ms = ANCHOR_MS + 3_600_000
    samples = Replay(TRACE, POWER, anchor_ms=ANCHOR_MS).between(after_ms=0, until_ms=end_ms)
    measured = measure(gpus, canonical_samples(samples, ANCHOR_MS, end_ms), ANCHOR_MS, end_ms)
    assert measured.contracted_ms == measured.available_ms == (1_140 + 840 + 1_140) * 1_000
    assert measured.busy_bps_ms == (1_140 * 5_000 + 840 * 2_550) * 1_000
    assert measured.energy_mj == (1_140 * 400 + 840 * 253 + 1_140 * 100) * 1_000
