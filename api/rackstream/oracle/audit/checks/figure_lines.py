"""Compares two sets of a cluster's hourly metrics, line by line."""

from typing import Final

from pydantic.alias_generators import to_camel

from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.oracle.audit.checks.finding import Line, Unit

_FIGURES: Final = {
    "energy, Wh": "energy_wh",
    "contracted GPU-seconds": "contracted_gpu_seconds",
    "available GPU-seconds": "available_gpu_seconds",
    "busy GPU-seconds": "busy_gpu_seconds",
    "billable GPU-seconds": "billable_gpu_seconds",
}


def figure_lines(computed: ClusterFigures, found: ClusterFigures) -> list[Line]:
    return [
        Line(name, getattr(computed, attribute), getattr(found, attribute), Unit.NUMBER)
        for name, attribute in _FIGURES.items()
    ]


def lines_of_sample(sample: ClusterFigures, found: ClusterFigures) -> list[Line]:
    """Check that the totals of some shards (`sample`) do not exceed the cluster's reported totals.
    The totals include the time that was unavailable, idle or unbilled."""

    def amounts(figures: ClusterFigures) -> dict[str, int]:
        sums = {name: getattr(figures, attribute) for name, attribute in _FIGURES.items()}
        return sums | {
            f"GPU-seconds that were not {state}": (
                figures.contracted_gpu_seconds - sums[f"{state} GPU-seconds"]
            )
            for state in ("available", "busy", "billable")
        }

    # A difference of two rounded sums can be one second too large, so allow for that second.
    minimums = {name: amount - (name not in _FIGURES) for name, amount in amounts(sample).items()}
    return [
        Line(f"{name}, at least", max(minimums[name], amount), amount, Unit.NUMBER)
        for name, amount in amounts(found).items()
    ]


def described(figures: ClusterFigures) -> str:
    return ", ".join(f"{name} {getattr(figures, field):,}" for name, field in _FIGURES.items())


def changes(old: ClusterFigures, new: ClusterFigures) -> str:
    """Write the new values that differ, in the form that `dispute rule --figures` takes."""
    changed = (name for name in _FIGURES.values() if getattr(old, name) != getattr(new, name))
    return ",".join(f"{to_camel(name)}={getattr(new, name)}" for name in changed)
