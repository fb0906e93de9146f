"""Parses a post of plain readings, for a real agent and for the local oracle alike.

    [{"gpu": "*", "utilisation": 0.75, "watts": 500}, {"gpu": "MINE-7", "up": false}]

Each reading is judged alone, so that one bad sensor takes only its own GPU down.
"""

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from fractions import Fraction
from itertools import islice
from typing import Any, Final, NamedTuple

from pydantic import Field
from pydantic_core import from_json

from rackstream.base.files.config import open_text
from rackstream.base.schemas import Model
from rackstream.domain.errors import (
    Conflict,
    Duplicated,
    Incoherent,
    InvalidInput,
    Malformed,
    NotFound,
    OutOfRange,
    Oversized,
    RackstreamError,
    short_repr,
)
from rackstream.domain.formatting import abridged, counted, utc
from rackstream.domain.signing.codec import parse_uint
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.types import EPOCH_SECONDS, UINT32_MAX
from rackstream.oracle.recordings.means import Means

ALL_OTHERS: Final = "*"
"""The name that stands for every GPU that the same post does not name."""

MIN_SECONDS: Final = 10
"""The shortest period that a post can state."""

_MAX_SURPLUS_READINGS: Final = 10_000
"""A post may have this many more readings than there are GPUs. Each one is refused singly."""

_NUMBERS: Final = ("utilisation", "utilization", "watts", "up", "uptime")
_FIELDS: Final = ("gpu", "cluster", "epoch", "seconds", *_NUMBERS)
_MIN_WATTS_LIMIT: Final = 875
_UNRATED_IDLE_WATTS: Final = 20
"""Stands in for an unknown idle power, to tell watts from kilowatts."""
_EXAMPLE: Final = '{"gpu": "*", "utilisation": 0.75, "watts": 500}'
_EXPECTED_GPU: Final = (
    f'a GPU\'s name in quotes, or "*" for all, as in {_EXAMPLE}. Only a summary with `uptime` may'
    " leave it out"
)


class UnknownGpuName(NotFound):
    code = "unknown-gpu"

    def __init__(self, name: str, known: Collection[str]) -> None:
        examples = ", ".join(islice(known, 3))
        message = f"there is no GPU {short_repr(name)}. The {len(known):,} GPUs include {examples}"
        super().__init__(message, value=name[:100])


class PostedGpu(NamedTuple):
    """A GPU's cluster and power. `idle_watts` is 0 if it is unknown.

    A reading without `watts` is billed at the idle power. With `estimates_power`, its busy time is
    billed at `peak_watts`.
    """

    cluster_id: int
    idle_watts: int
    peak_watts: int
    estimates_power: bool = False


@dataclass(frozen=True)
class PostedMeans(Means):
    is_estimated: bool = False
    """Whether the reading had no `watts`."""


class Recorded(Model):
    """The period that a post covered. An hour goes on chain once all its GPUs are covered."""

    gpus: int = Field(description="The number of GPUs that had a reading.")
    epoch: int = Field(description="The hour in which the period ends, in hours since 1970.")
    until: str = Field(description="The end of the period, in UTC.")
    warnings: list[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Post:
    """The valid readings of a post, and the reason for each refused one, by the GPU's name.

    Attributes:
        is_summary: Whether a reading has no `gpu`.
        named: The GPUs that have readings of their own, unless the post is a summary.
        length_ms: The length of its period. Default: one sampling interval.
        end_ms: The end of its period. Default: now.
    """

    readings: dict[str, PostedMeans]
    refused: dict[str, RackstreamError]
    is_summary: bool
    named: Collection[str]
    length_ms: int | None
    end_ms: int | None

    @property
    def is_hourly(self) -> bool:
        return self.length_ms == EPOCH_MS

    @property
    def epoch(self) -> int | None:
        """The hour that the post names, if any."""
        return None if self.end_ms is None else self.end_ms // EPOCH_MS - 1

    def answer(self, end_ms: int, warnings: list[str]) -> Recorded:
        """Return the answer, or raise the error of the first refused reading."""
        for error in self.refused.values():
            if kept := len(self.readings.keys() - self.refused):
                names = ", ".join(abridged([short_repr(name) for name in self.refused]))
                outcome = f"The agent kept {counted(kept, 'reading')}, and refused {names}"
                step = "" if isinstance(error, Conflict) else ". Correct that, and post all again"
                error.reword(f"{error.message}. {outcome}{step}")
            raise error
        return Recorded(
            gpus=len(self.readings),
            epoch=(end_ms - 1) // EPOCH_MS,
            until=utc(end_ms // 1_000),
            warnings=warnings,
        )


def parse_entries(body: bytes) -> list[dict[str, Any]]:
    """Parse one JSON object, or a list of them. Raises Malformed."""
    return entries_of(parse_body(body))


def parse_body(body: bytes) -> Any:
    try:
        # Unlike the standard parser, this one limits the nesting.
        return from_json(open_text(body).read().encode())
    except ValueError:
        start = body[:60].decode(errors="replace")
        raise Malformed("the body", start, f"JSON such as {_EXAMPLE}") from None


def entries_of(document: object) -> list[dict[str, Any]]:
    entries: list[Any] = document if isinstance(document, list) and document else [document]
    for entry in entries:
        if not isinstance(entry, dict):
            raise Malformed("a reading", entry, f"an object such as {_EXAMPLE}")
    return entries


def _unquote_numbers(entry: Mapping[str, Any]) -> dict[str, Any]:
    """Convert the numbers that are text, as in a row of a CSV file. Other text stays as it is."""
    converted = dict(entry)
    for name in _NUMBERS:
        if isinstance(entry.get(name), str):
            with suppress(ValueError):
                converted[name] = float(entry[name])
    return converted


def read_post(
    entries: list[dict[str, Any]], gpus: Mapping[str, PostedGpu], default_seconds: int | None = None
) -> Post:
    """Judge a post's entries. Raises InvalidInput for too many, or for an unclear period."""
    if len(entries) > (limit := len(gpus) + _MAX_SURPLUS_READINGS):
        raise Oversized("readings", len(entries), limit, advice="Post one for each GPU")
    entries = list(map(_unquote_numbers, entries))
    epoch = _shared(entries, "epoch", 0, UINT32_MAX)
    seconds = _shared(entries, "seconds", MIN_SECONDS, EPOCH_SECONDS) or default_seconds
    if epoch is not None and seconds not in (None, EPOCH_SECONDS):
        raise Incoherent("an epoch is a whole hour: leave out `seconds`")
    is_summary = any(map(_is_summary, entries))
    if epoch is not None or is_summary:
        seconds = seconds or EPOCH_SECONDS
    by_key, refused = _by_gpu(entries, gpus)
    readings = {}
    # GPUs that share an entry and a rating share their reading.
    judged: dict[tuple[str | int, PostedGpu], PostedMeans] = {}
    for name, gpu in gpus.items():
        key = next((key for key in (name, gpu.cluster_id) if key in by_key), ALL_OTHERS)
        if key in by_key and key not in refused:
            label = name if key == name else f'"{ALL_OTHERS}"'
            try:
                if (key, gpu) not in judged:
                    judged[key, gpu] = _reading(label, by_key[key], gpu)
                readings[name] = judged[key, gpu]
            except InvalidInput as error:
                refused[name] = error
    return Post(
        readings=readings,
        refused={str(key): error for key, error in refused.items()},
        is_summary=is_summary,
        named=() if is_summary else readings.keys() & by_key.keys(),
        length_ms=None if seconds is None else seconds * 1_000,
        end_ms=None if epoch is None else (epoch + 1) * EPOCH_MS,
    )


def _is_summary(entry: Mapping[str, Any]) -> bool:
    """Without `uptime`, a reading that has no `gpu` has more likely forgotten it."""
    return "gpu" not in entry and "uptime" in entry


def _shared(entries: list[dict[str, Any]], field: str, minimum: int, maximum: int) -> int | None:
    """Read a field that applies to the whole post."""
    values = {parse_uint(entry[field], field, maximum) for entry in entries if field in entry}
    if len(values) > 1:
        raise Incoherent(f"one request covers one period: give all its readings the same {field}")
    if values and min(values) < minimum:
        raise OutOfRange(field, min(values), minimum, maximum)
    return min(values, default=None)


def _by_gpu(
    entries: list[dict[str, Any]], gpus: Mapping[str, PostedGpu]
) -> tuple[dict[str | int, dict[str, Any]], dict[str | int, RackstreamError]]:
    """Sort the entries by their GPU or cluster, and refuse those that are wrongly named."""
    named: dict[str | int, dict[str, Any]] = {}
    refused: dict[str | int, RackstreamError] = {}
    clusters = {str(gpu.cluster_id) for gpu in gpus.values()}
    for entry in entries:
        gpu = entry.get("gpu", ALL_OTHERS if _is_summary(entry) else None)
        key: str | int = str(gpu)
        try:
            if "cluster" in entry:
                own = {str(gpus[str(gpu)].cluster_id)} if key in gpus else clusters
                if str(entry["cluster"]) not in own:
                    raise Malformed("the field cluster", entry["cluster"], " or ".join(sorted(own)))
                key = int(entry["cluster"]) if gpu == ALL_OTHERS else key
            if not isinstance(gpu, str):
                raise Malformed("the field gpu", gpu, _EXPECTED_GPU)
            if gpu != ALL_OTHERS and gpu not in gpus:
                raise UnknownGpuName(gpu, gpus)
            if unknown := entry.keys() - _FIELDS:
                raise Malformed("a field name", min(unknown), ", ".join(_FIELDS))
            if key in named:
                raise Duplicated("cluster" if isinstance(key, int) else "GPU", short_repr(key))
        except (InvalidInput, NotFound) as error:
            refused.setdefault(key, error)
        named[key] = entry
    return named, refused


def _reading(name: str, entry: Mapping[str, Any], gpu: PostedGpu) -> PostedMeans:
    is_up = entry.get("up", True)
    # Prometheus writes 1 and 0, which equal True and False.
    if is_up not in (True, False):
        raise Malformed(f"the field up of {name}", is_up, "true or false")
    if "utilisation" in entry and "utilization" in entry:
        raise Duplicated("the utilisation of", name)
    uptime = _number(f"uptime of {name}", entry.get("uptime", int(is_up)))
    if "up" in entry and bool(uptime) != is_up:
        raise InvalidInput(
            f"the fields up and uptime of {name} contradict each other: give only one"
        )
    if not uptime:
        return PostedMeans(uptime=uptime, utilisation=Fraction(), watts=Fraction())
    given = entry.get("utilisation", entry.get("utilization", 0))
    utilisation = _number(f"utilisation of {name}", given)
    if utilisation > uptime:
        message = (
            f"utilisation of {name} is {given}, above its uptime. Both are fractions of the whole"
            f" period, and a GPU cannot be busy while it is down"
        )
        raise InvalidInput(message, value=given, limit=entry["uptime"])
    if "watts" not in entry:
        busy_watts = gpu.peak_watts if gpu.estimates_power else gpu.idle_watts
        watts = gpu.idle_watts * (uptime - utilisation) + busy_watts * utilisation
        return PostedMeans(uptime, utilisation, watts, is_estimated=True)
    # A spike or a low rating must not take a GPU down. Reporters cap each hour at the rating.
    limit = max(gpu.peak_watts * 5 // 4, _MIN_WATTS_LIMIT)
    watts = _number(f"watts of {name}", entry["watts"], limit, "for one GPU")
    means = PostedMeans(uptime, utilisation, watts)
    means.check_power(f"watts of {name}", gpu.idle_watts or _UNRATED_IDLE_WATTS)
    return means


def _number(
    field: str, value: object, maximum: int = 1, unit: str = "such as 0.75 for 75 %"
) -> Fraction:
    if isinstance(value, bool) or not isinstance(value, int | float):
        raise Malformed(field, value, f"a number from 0 to {maximum}, {unit}")
    if not 0 <= value <= maximum:
        message = f"{field} is {short_repr(value)}, but must be between 0 and {maximum}, {unit}"
        raise InvalidInput(message, value=value, limit=maximum)
    return Fraction(str(value))
