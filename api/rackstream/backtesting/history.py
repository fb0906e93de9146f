"""Defines a cluster's past, as the backtest reads it: one page of samples after another."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Protocol

import numpy as np
from numpy.typing import NDArray

Integers = NDArray[np.int64]


@dataclass(frozen=True, kw_only=True)
class Page:
    """The samples of up to a day, and of the five minutes before it, sorted by GPU and time.

    Each array has one entry for each sample, except `interval_ms`, which has one for each GPU.
    `gpu` is an index into it. The other fields are those of a `Sample`.
    """

    start_ms: int
    end_ms: int
    interval_ms: Integers
    gpu: Integers
    at_ms: Integers
    busy_bps: Integers
    energy_mj: Integers
    xid: Integers


@dataclass(frozen=True, kw_only=True)
class Provenance:
    """Sentences for the user on where the figures come from."""

    measured: list[str]
    assumed: list[str]
    warnings: list[str]


class History(Protocol):
    start_ms: int
    end_ms: int

    def pages(self) -> Iterator[Page]:
        """Yield the pages in order. All but the last one have whole hours."""

    def provenance(self) -> Provenance:
        """Describe the samples, once all pages are read."""
