"""Converts between Unix time and epochs, the hours that all metrics are measured in.

Mirrors `contracts/libraries/Epochs.sol`.
"""

from rackstream.domain.types import EPOCH_SECONDS, Epoch

EPOCH_MS = EPOCH_SECONDS * 1_000

FUTURE_TOLERANCE_MS = 60_000
"""An agent's clock may run ahead of the reporter's clock by at most this much."""


def epoch_at(timestamp: int) -> Epoch:
    """Return the epoch that contains the Unix time `timestamp`, which is in seconds."""
    return Epoch(timestamp // EPOCH_SECONDS)


def epoch_at_ms(at_ms: int) -> Epoch:
    return Epoch(at_ms // EPOCH_MS)


def epoch_start(epoch: Epoch) -> int:
    """Return the Unix time at which `epoch` starts, in seconds."""
    return epoch * EPOCH_SECONDS


def epoch_end(epoch: Epoch) -> int:
    """Return the Unix time at which `epoch` ends (exclusive), in seconds."""
    return (epoch + 1) * EPOCH_SECONDS


def epoch_window_ms(epoch: Epoch) -> tuple[int, int]:
    """Return the start and the exclusive end of `epoch`, in Unix milliseconds."""
    return epoch * EPOCH_MS, (epoch + 1) * EPOCH_MS
