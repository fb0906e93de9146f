"""Decides which columns of a wide table are GPUs, and which belong to the same GPU."""

import re
from collections import defaultdict
from collections.abc import Mapping
from typing import Final

from rackstream.domain.errors import TableRefused
from rackstream.oracle.recordings.gpu_metrics import (
    BUSY_METRICS,
    INSTANCE,
    SHARE,
    gpu_of,
    metric_named,
    unit_of,
)
from rackstream.oracle.recordings.prometheus_json import UTILISATIONS

_GPU_NAME: Final = re.compile(r"gpu[\W_]{0,3}(?:\d|[0-9a-f]{8})", re.IGNORECASE)
_UUID: Final = re.compile(r"GPU-[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}", re.IGNORECASE)
_SERIES: Final = re.compile(r'([\w:]*)\s*\{(.*="?.*)\}')
_LABEL: Final = re.compile(r'(\w+)="([^"]*)"')

_OTHER_METRIC: Final = re.compile(
    r"(?<![a-z])(?:[gm]?temp(?:erature)?|power|pwr|watts?|energy|mem(?:ory)?|vram|clocks?|fan"
    r"|(?:en|de)coder|cpu|step|runtime|mib|mhz)(?![a-z])|[(\[ ]w[)\]]?$|°"
)
_UTILISATION: Final = re.compile(
    r"(.*gpu[\W_]{0,3}\d+[\W_])[\W_]*(?:gpu|util|utili[sz]ation)\W*", re.IGNORECASE
)
"""Matches a name that says which of a GPU's metrics it is, such as `system.gpu.0.gpu`."""

_STATISTIC: Final = re.compile(
    r"(?<![a-z])(?:(mean|avg|average)|min|max|median|std|p50|p9\d|sum|total)(?![a-z])", re.I
)


def is_gpu_name(name: str) -> bool:
    return bool(_GPU_NAME.search(name) or gpu_of(_labels(name)))


def without_other_metrics(names: Mapping[int, str]) -> dict[int, str]:
    """Drop the columns that hold something else than utilisation, such as a temperature."""
    utilisations = [found for name in names.values() if (found := _UTILISATION.fullmatch(name))]
    explicit = {found[0] for found in utilisations}
    prefixes = tuple(found[1] for found in utilisations)
    return {
        index: name
        for index, name in names.items()
        if name in explicit or not (name.startswith(prefixes) or _is_other_metric(name))
    }


def without_derived(names: Mapping[int, str]) -> dict[int, str]:
    """Drop columns of totals and statistics. For a GPU with only statistics, keep its mean."""
    ranked: dict[str, list[tuple[int, int]]] = {}
    for index, name in names.items():
        found = _STATISTIC.findall(name)  # "" for each statistic other than a mean
        gpu = re.sub(r"[\W_]+", " ", _STATISTIC.sub("", name)).strip().casefold()
        if gpu not in ("", "gpu", "gpus"):
            ranked.setdefault(gpu, []).append((len(found) + found.count(""), index))
    kept = {names[min(group)[1]] for group in ranked.values()}
    kept |= {name for name in names.values() if not _STATISTIC.search(name)}
    return {index: name for index, name in names.items() if name in kept} or dict(names)


def by_gpu(names: Mapping[int, str]) -> dict[str, list[int]]:
    """Group the columns by GPU. Prometheus starts a new series whenever a GPU's pod changes."""
    groups: defaultdict[str, list[int]] = defaultdict(list)
    for index, name in names.items():
        if INSTANCE in _labels(name):
            raise TableRefused(
                "the columns are MIG instances (parts of a GPU), not whole GPUs: export the data"
                " from Prometheus as JSON instead",
                value=name[:100],
            )
        groups[unique_name(name) or name].append(index)
    # A GPU with one column keeps that column's name, by which manifests know it.
    return {gpu if len(own) > 1 else names[own[0]]: own for gpu, own in groups.items()}


def unique_name(name: str) -> str | None:
    """Return what identifies a column's GPU across hosts and pods, if its name has that."""
    if uuid := _UUID.search(name):
        return uuid[0]
    labels = _labels(name)
    has_host = labels.keys() & {"UUID", "uuid", "Hostname", "hostname", "instance"}
    return gpu_of(labels) if has_host else None


def is_ratio(name: str) -> bool:
    """Whether a column is a Prometheus series in which 1 means fully busy."""
    metric = _labels(name).get("__name__", "")
    return metric_named(metric) in BUSY_METRICS and unit_of(metric, ()) == SHARE


def _is_other_metric(name: str) -> bool:
    labels = _labels(name)
    metric = labels.get("__name__", name)
    if metric.startswith("DCGM_") and labels:
        return metric_named(metric) not in UTILISATIONS
    # In a legend with a UUID, the other words are the names of hosts and pods, unless at the end.
    if _UUID.search(metric):
        metric = metric.split()[-1] if "-" not in metric.split()[-1] else ""
    words = re.sub(r"(?<=[a-z]{2})(?=[A-Z][a-z])", " ", metric).lower()
    return bool(_OTHER_METRIC.search(words))


def _labels(name: str) -> dict[str, str]:
    """Parse a name such as `METRIC{gpu="0"}`, which Grafana gives a series without a legend."""
    series = _SERIES.fullmatch(name) if name.endswith("}") else None
    return {"__name__": series[1], **dict(_LABEL.findall(series[2]))} if series else {}
