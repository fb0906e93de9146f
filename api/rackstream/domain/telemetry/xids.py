"""XID errors that take a GPU out of service until it is reset or replaced.

The lists follow the recommended actions in NVIDIA's "XID Errors", and the failures that DCGM's
health checks report. XID 94, a contained memory error, is left out although DCGM reports it. That
error ends one application but the GPU keeps working, so it is not downtime.
"""

from typing import Final

DRAINING_XIDS_1: Final = frozenset({48, 64, 74, 79})
"""The XIDs that are downtime in version 1 of the rules: double-bit ECC error, failed row remapping
or page retirement, NVLink error, and GPU fallen off the bus."""

DRAINING_XIDS_2: Final = DRAINING_XIDS_1 | {95, 119, 120, 140}
"""Version 2 adds: uncontained memory error, no response from the GPU's system processor (GSP), GSP
error, unrecovered ECC error.
"""

UNCORRECTABLE_MEMORY: Final = 48
ROW_REMAPPING_FAILED: Final = 64

UNAVAILABLE: Final = 79
"""The code of a sample that begins an outage, whatever its cause. It is NVIDIA's "fallen off the
bus", because a new code would be uptime under the existing versions of the rules."""

# Rackstream's own codes, for conditions that have no XID.
RESET_NEEDED: Final = 60_001
SLOWED: Final = 60_002
NVLINK_LOST: Final = 60_003

DRAINING_XIDS_4: Final = DRAINING_XIDS_2 | {RESET_NEEDED, SLOWED, NVLINK_LOST}
"""Version 4 adds: a reset that the driver asks for, lasting hardware slowdown, a lost NVLink."""


def graver_xid(earlier: int, later: int) -> int:
    """Choose the more serious of two XIDs, since a sample holds only one. A tie returns `later`.

    An XID that every version of the rules counts as downtime is more serious than one that only
    newer versions count. 0 means no error.
    """
    return earlier if _gravity(earlier) > _gravity(later) else later


def is_draining(xid: int) -> bool:
    """Whether the newest version of the rules counts the error as downtime."""
    return xid in DRAINING_XIDS_4


def _gravity(xid: int) -> int:
    return (xid != 0) + sum(
        xid in xids for xids in (DRAINING_XIDS_4, DRAINING_XIDS_2, DRAINING_XIDS_1)
    )
