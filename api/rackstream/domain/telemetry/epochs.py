"""Epochs: hours of Unix time, the unit of all metrics (`contracts/libraries/Epochs.sol`)."""

from __future__ import annotations

from rackstream.types import EPOCH_SECONDS, Epoch

EPOCH_MS = EPOCH_SECONDS * 1_000


def epoch_at(timestamp: int) -> Epoch:
    """The epoch that contains the Unix second `timestamp`."""
    return Epoch(timestamp // EPOCH_SECONDS)


def epoch_at_ms(at_ms: int) -> Epoch:
    return Epoch(at_ms // EPOCH_MS)


def epoch_start(epoch: Epoch) -> int:
    """The first Unix second of `epoch`."""
    return epoch * EPOCH_SECONDS


def epoch_end(epoch: Epoch) -> int:
    """The first Unix second after `epoch`."""
    return (epoch + 1) * EPOCH_SECONDS


def epoch_window_ms(epoch: Epoch) -> tuple[int, int]:
    """`epoch` as [start, end) in Unix milliseconds."""
    return epoch * EPOCH_MS, (epoch + 1) * EPOCH_MS
