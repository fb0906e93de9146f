"""Checks and packs a long batch on arrays. An agent sends such batches while it catches up."""

from __future__ import annotations

from binascii import unhexlify
from collections.abc import Sequence

import numpy as np

from rackstream.domain.telemetry.blocks import PACKED_SAMPLE
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.packed_batches import PackedSamples
from rackstream.domain.telemetry.shard_close import samples_root
from rackstream.types import BPS, GpuId


def pack_backlog(columns: Sequence[Sequence[bytes]]) -> PackedSamples | None:
    """Pack samples, if they are valid and in order. `columns` has the digits of each field of
    `Sample`. The caller has limited their lengths, so that times, energy and XIDs are in range."""
    gpu_digits, *number_digits = columns
    # numpy compares byte strings, but not void values.
    gpu = np.frombuffer(unhexlify(b"".join(gpu_digits)), "S32")
    at_ms, busy_bps, billable_bps, energy_mj, xid = (
        np.fromstring(b" ".join(digits), np.int64, sep=" ") for digits in number_digits
    )
    is_next_gpu = gpu[:-1] < gpu[1:]
    is_next_time = (gpu[:-1] == gpu[1:]) & (at_ms[:-1] < at_ms[1:])
    if not (is_next_gpu | is_next_time).all():
        return None
    if (billable_bps > busy_bps).any() or (busy_bps > BPS).any():
        return None

    samples = np.empty(len(gpu), PACKED_SAMPLE)
    samples["gpu"] = gpu.view("V32")
    samples["at_ms"] = at_ms
    samples["busy_bps"] = busy_bps
    samples["billable_bps"] = billable_bps
    samples["energy_mj"] = energy_mj
    samples["xid"] = xid
    gpus: dict[int, list[GpuId]] = {}
    for epoch, gpu_id in zip((at_ms // EPOCH_MS).tolist(), samples["gpu"].tolist(), strict=True):
        gpus.setdefault(epoch, []).append(gpu_id)
    return PackedSamples(
        sample_count=len(samples),
        first_at_ms=int(at_ms.min()),
        last_at_ms=int(at_ms.max()),
        gpus=gpus,
        root=samples_root(samples),
        packed=samples.tobytes(),
    )
