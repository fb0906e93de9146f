"""Defines a cluster's past, as the backtest reads it: one page of samples after another."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Final, NamedTuple, Protocol

import numpy as np
from numpy.typing import NDArray

from rackstream.domain.telemetry.rules import RULES

Integers = NDArray[np.int64]
Floats = NDArray[np.float64]
Flags = NDArray[np.bool_]

# The agent reports all three as `UNAVAILABLE`. A backtest tells them apart, to name the cause.
NO_DATA: Final = 65_535
FROZEN: Final = 65_534
UNHEALTHY: Final = 65_533

DOWN_CODES: Final = RULES[max(RULES)].draining_xids | {NO_DATA, FROZEN, UNHEALTHY}


class GpuSamples(NamedTuple):
    """One GPU's samples in the order of time. The arrays are the fields of a `Sample`."""

    name: str
    interval_ms: int
    at_ms: Integers
    busy_bps: Integers
    energy_mj: Integers
    xid: Integers


class Page(NamedTuple):
    """The samples of up to a day, and of at least the five minutes before it."""

    start_ms: int
    end_ms: int
    gpus: Sequence[GpuSamples]


def covers_ms(at_ms: Integers, interval_ms: int) -> Integers:
    """The time that each of a GPU's samples covers, by the reporters' rule."""
    gaps = np.diff(at_ms, append=at_ms[-1:] + interval_ms)
    return np.where(2 * gaps <= 3 * interval_ms, gaps, interval_ms)


@dataclass(frozen=True, kw_only=True)
class Provenance:
    """Sentences for the user on where the metrics come from.

    Attributes:
        models: The GPU models that the monitoring names.
        places: Each GPU's host and index, if they are known.
    """

    measured: list[str]
    assumed: list[str]
    warnings: list[str]
    models: Collection[str] = ()
    places: Mapping[str, str | None] = field(default_factory=dict)


class History(Protocol):
    start_ms: int
    end_ms: int

    def pages(self) -> Iterator[Page]:
        """Yield the pages in order. All but the last one have whole hours."""

    def provenance(self) -> Provenance:
        """Describe the samples, once all pages are read."""
