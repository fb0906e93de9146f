"""Checks and packs a long batch on arrays. An agent sends such batches while it catches up."""

from binascii import unhexlify
from typing import Final

import numpy as np

from rackstream.domain.telemetry.blocks import PACKED_SAMPLE
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.packed_batches import PackedSamples
from rackstream.domain.telemetry.shard_close import samples_root
from rackstream.domain.types import BPS

_SAMPLE_START: Final = b'{"gpu":"0x'
_GPU_DIGITS: Final = 64
_NOT_IN_NUMBERS: Final = bytes(set(range(256)) - set(b"0123456789:"))


def pack_backlog(listed: bytes) -> PackedSamples | None:
    """Pack samples, if they are valid and in order. The caller has checked that `listed` is their
    canonical JSON, with so few digits that times, energy and XIDs are in range."""
    texts = listed.split(_SAMPLE_START)[1:]
    gpu_digits = b"".join([text[:_GPU_DIGITS] for text in texts])
    # numpy compares byte strings, but not void values.
    gpu = np.frombuffer(unhexlify(gpu_digits), "S32")
    fields = b"".join([text[_GPU_DIGITS:] for text in texts])
    digits = fields.translate(None, _NOT_IN_NUMBERS).removeprefix(b":")
    numbers = np.fromstring(digits, np.int64, sep=":").reshape(len(texts), -1)
    at_ms, busy_bps, billable_bps, energy_mj, xid = numbers.T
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
    epochs = at_ms // EPOCH_MS
    by_epoch = np.argsort(epochs, kind="stable")
    present, starts = np.unique(epochs[by_epoch], return_index=True)
    groups = np.split(samples["gpu"][by_epoch], starts[1:])
    gpus = {int(epoch): ids.tolist() for epoch, ids in zip(present, groups, strict=True)}
    return PackedSamples(
        sample_count=len(samples),
        first_at_ms=int(at_ms.min()),
        last_at_ms=int(at_ms.max()),
        gpus=gpus,
        root=samples_root(samples),
        packed=samples.tobytes(),
    )
