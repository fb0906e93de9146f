"""Says by name which GPUs and keys come and go between two GPU manifests."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from types import MappingProxyType
from typing import Final

from rackstream.domain.formatting import abridged, counted
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import Address

_MAX_GPUS: Final = 16
_MAX_LINES: Final = 40


def describe_difference(
    before: GpuSet, after: GpuSet, models: Mapping[str, str] = MappingProxyType({})
) -> list[str]:
    """Return a line for each agent's GPUs that leave, join or move, and for the keys that lose or
    gain the right to sign. `models` maps UUIDs to model names, as far as they are known."""

    def named(gpus: Iterable[GpuRecord]) -> str:
        uuids = sorted(gpu.uuid for gpu in gpus)
        names = [f"{uuid} ({models[uuid]})" if uuid in models else uuid for uuid in uuids]
        return ", ".join(abridged(names, _MAX_GPUS))

    groups = defaultdict[tuple[str, str], list[GpuRecord]](list)
    for gpu in before:
        if gpu.gpu_id not in after:
            groups["Leaving", f"of agent {gpu.agent}"].append(gpu)
    for gpu in after:
        if (old := before.get(gpu.gpu_id)) is None:
            groups["Joining", f"at agent {gpu.agent}"].append(gpu)
        elif old.agent != gpu.agent:
            groups["Moving", f"from agent {old.agent} to {gpu.agent}"].append(gpu)
    lines = [f"{verb}: {named(gpus)}, {agents}." for (verb, agents), gpus in groups.items()]
    return [*abridged(lines, _MAX_LINES), *_keys(agents_of(before), agents_of(after))]


def agents_of(gpus: Iterable[GpuRecord]) -> set[Address]:
    return {gpu.agent for gpu in gpus}


def _keys(before: set[Address], after: set[Address]) -> Iterator[str]:
    for keys, right in ((before - after, "no longer"), (after - before, "newly")):
        if keys:
            listed = ", ".join(abridged(sorted(keys), _MAX_GPUS))
            yield f"{counted(len(keys), 'key')} can {right} sign samples: {listed}."
