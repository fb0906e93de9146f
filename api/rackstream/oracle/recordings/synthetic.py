"""Synthetic traces, for machines without a recording.

They are deterministic, labelled `self-made` wherever they are shown, and resemble real traces:

- GPU load has a daily cycle and bursts. Some containers start late, stop early or miss samples.
- Requests come in bursts. Prompts have all lengths, and most responses are short.
"""

from array import array
from collections.abc import Iterable, Iterator
from random import Random

from rackstream.domain.errors import OutOfRange
from rackstream.domain.types import DAY_SECONDS
from rackstream.oracle.recordings.gpu_trace import Trace, TraceSeries
from rackstream.oracle.recordings.request_trace import LlmRequest, LlmTrace

SELF_MADE = "self-made"

_SEED = 20_240_229
_START = 1_700_000_000


def self_made_rows(gpus: int = 24, hours: int = 24, interval_seconds: int = 60) -> Iterator[str]:
    """Generate a synthetic GPU trace as the lines of a CSV file.

    Args:
        gpus: The number of containers, 1 to 10,000.
        hours: 1 to 8,760.
        interval_seconds: The sampling interval, 1 to 300.

    Raises:
        OutOfRange: An argument is outside its range.
    """
    return _rows(_all_series(gpus, hours, interval_seconds))


def self_made_trace(gpus: int = 24, hours: int = 24, interval_seconds: int = 60) -> Trace:
    """Generate the synthetic GPU trace that `self_made_rows` also describes. Raises OutOfRange."""
    series = tuple(_all_series(gpus, hours, interval_seconds))
    rows = sum(len(track.at_ms) for track in series)
    return Trace(
        name=SELF_MADE,
        series=series,
        rows=rows,
        repeated_rows=0,
        rows_without_value=0,
        left_out=(),
        interval_ms=interval_seconds * 1_000,
    )


def self_made_llm_trace(requests: int = 600, seconds: int = 300) -> LlmTrace:
    """Generate a synthetic trace of inference requests.

    Args:
        requests: The number of requests, 1 to 1,000,000.
        seconds: The trace's length, 1 to 86,400.

    Raises:
        OutOfRange: An argument is outside its range.
    """
    for name, value, maximum in (
        ("requests", requests, 1_000_000),
        ("seconds", seconds, DAY_SECONDS),
    ):
        if not 1 <= value <= maximum:
            raise OutOfRange(name, value, 1, maximum)
    chance = Random(_SEED)  # noqa: S311 - invented data, nothing secret
    span_us = seconds * 1_000_000
    at_us = sorted(_arrivals(chance, requests, span_us))
    return LlmTrace(
        SELF_MADE,
        tuple(
            # The product of two uniform random numbers is mostly small.
            LlmRequest(
                at - at_us[0],
                3 + chance.randrange(90) * chance.randrange(80),
                6 + chance.randrange(12) * chance.randrange(12) * chance.randrange(1, 3),
            )
            for at in at_us
        ),
    )


def _arrivals(chance: Random, requests: int, span_us: int) -> Iterator[int]:
    """Yield arrival times in µs. Half of them are spread evenly, and half come in 1 s bursts."""
    bursts = [chance.randrange(span_us) for _ in range(max(requests // 40, 1))]
    for number in range(requests):
        if number % 2:
            yield chance.randrange(span_us)
        else:
            yield min(chance.choice(bursts) + chance.randrange(1_000_000), span_us - 1)


def _rows(all_series: Iterable[TraceSeries]) -> Iterator[str]:
    yield "value,timestamp_anon,container_ip\n"
    for series in all_series:
        for at_ms, busy in zip(series.at_ms, series.busy_bps, strict=True):
            yield f"{busy // 100}.{busy % 100:02},{at_ms // 1_000},{series.identity}\n"


def _all_series(gpus: int, hours: int, interval: int) -> Iterator[TraceSeries]:
    for name, value, maximum in (
        ("gpus", gpus, 10_000),
        ("hours", hours, 8_760),
        ("interval_seconds", interval, 300),
    ):
        if not 1 <= value <= maximum:
            raise OutOfRange(name, value, 1, maximum)
    return (_series(gpu, hours * 3_600 // interval, interval) for gpu in range(gpus))


def _series(gpu: int, ticks: int, interval: int) -> TraceSeries:
    at_ms = array("q")
    busy_bps = array("H")
    chance = Random(_SEED + gpu)  # noqa: S311 - invented data, nothing secret
    # Every fifth container starts late and stops early.
    comes, leaves = (ticks // 8, ticks - ticks // 6) if gpu % 5 == 4 else (0, ticks)
    silent_until = burst_until = 0
    for tick in range(comes, leaves + 1):
        if chance.random() < 0.0005:
            silent_until = tick + chance.randrange(2, 8)
        if chance.random() < 0.01:
            burst_until = tick + chance.randrange(5, 40)
        # A daily triangle wave between 15 % and 65 %, in hundredths of a percent: integers give
        # the same series on every machine.
        phase = (tick * interval + gpu * 600) % DAY_SECONDS
        wave = 1_500 + 5_000 * min(phase, DAY_SECONDS - phase) * 2 // DAY_SECONDS
        busy = wave + chance.randrange(-1_200, 1_201) + (2_500 if tick < burst_until else 0)
        if tick in (comes, leaves) or tick >= silent_until:
            at_ms.append((_START + tick * interval) * 1_000)
            busy_bps.append(min(max(busy, 0), 10_000))
    return TraceSeries(f"{SELF_MADE}-gpu-{gpu:05}", at_ms, busy_bps, interval * 1_000)
