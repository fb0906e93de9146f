"""Counts the tokens that vLLM and SGLang have served, from their counters in Prometheus.

PromQL's `increase` extrapolates, and drops what was served before a pod's first scrape or while
nothing was scraped. So each counter's rises are added up here.
"""

from collections.abc import Iterator, Sequence
from typing import Final

import numpy as np

from rackstream.base.option_names import option
from rackstream.domain.errors import Incoherent, NotFound
from rackstream.domain.formatting import counted, utc
from rackstream.domain.revenue.token_sales import MAX_INPUT_PER_SECOND, MAX_OUTPUT_PER_SECOND
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.telemetry.figures import Totals
from rackstream.domain.types import DAY_MS
from rackstream.oracle.recordings.gpu_metrics import name_pattern
from rackstream.simulate.backtesting.history import Floats
from rackstream.simulate.backtesting.scrapes import ScrapeReader, Scrapes
from rackstream.simulate.backtesting.token_counters import distinct_counters, suspected_copies

INPUT: Final = "vllm:prompt_tokens_total"
OUTPUT: Final = "vllm:generation_tokens_total"

_MAX_TOKENS_PER_BUSY_SECOND: Final = {INPUT: MAX_INPUT_PER_SECOND, OUTPUT: MAX_OUTPUT_PER_SECOND}


_DISCOVERY_MS: Final = 600_000
"""A new pod may serve for this long before its first scrape."""

# A restarted counter may have risen at this multiple of its usual rate, or at this rate.
_BURST: Final = 20
_BURST_TOKENS_PER_MS: Final = 10

_MAX_STRAY_FALLS: Final = 2
_FREQUENT_FALLS: Final = 10


class TokenCount:
    """Counts one kind of token, `INPUT` or `OUTPUT`.

    Attributes:
        days: The tokens of each day, once `read` has run.
    """

    def __init__(self, metric: str, period_ms: range) -> None:
        self.days: list[int] = []
        self._metric = metric
        self._period_ms = period_ms
        self._last_scrapes: dict[frozenset[tuple[str, str]], Scrapes] = {}
        self._scraped_hours: set[int] = set()
        self._suspected_labels: set[str] = set()
        self._stray_falls = 0

    def read(self, reader: ScrapeReader) -> None:
        """Raises NotFound if there is no series, and Incoherent if one is no counter."""
        names = (self._metric, self._metric.replace("vllm", "sglang"))
        # Some collectors replace the colon.
        pattern = name_pattern(name.replace(":", "[:_]") for name in names)
        for start_ms in self._period_ms[::DAY_MS]:
            day_ms = range(start_ms, min(start_ms + DAY_MS, self._period_ms.stop))
            since_ms = start_ms if self.days else start_ms - EPOCH_MS
            found = reader.read(range(since_ms, day_ms.stop), pattern)
            self.days.append(self.count_day(found, day_ms))
        if not self._last_scrapes:
            wanted = " or ".join(map(reader.server.select, names))
            raise NotFound(
                f"{reader.server.name} has no {wanted} in this period, so tokens cannot be"
                f" counted: check the period and {option('vllm_selector')}"
            )

    def count_day(self, series: Sequence[Scrapes], day_ms: range) -> int:
        counters = distinct_counters(self._continued(series, day_ms))
        self._suspected_labels.update(suspected_copies(counters))
        peak_rate = max((_rates(counter).max() for counter in counters), default=0)
        total = 0
        for counter in counters:
            # A larger first value is from an old server, whose monitoring began late.
            is_new = counter.values[0] <= peak_rate * _DISCOVERY_MS
            rises = np.append(counter.values[0] if is_new else 0, self._rises(counter))
            total += int(rises[counter.at_ms > day_ms.start].sum())
            hours = (counter.at_ms - self._period_ms.start) // EPOCH_MS
            self._scraped_hours.update(np.unique(hours).tolist())
        return total

    def warnings(self, hours: Sequence[Totals]) -> Iterator[str]:
        """Compare the tokens with the GPUs' hours."""
        busy_hours = {number for number, hour in enumerate(hours) if hour.busy_gpu_seconds}
        if missing := busy_hours - self._scraped_hours:
            first, last = (
                utc((self._period_ms.start + number * EPOCH_MS) // 1_000)
                for number in (min(missing), max(missing) + 1)
            )
            yield (
                f"GPUs were busy in {counted(len(missing), 'hour')} without token counters, between"
                f" {first} and {last}. Income may be too low."
            )
        remedy = f"Choose the counters with {option('vllm_selector')}."
        if self._suspected_labels:
            yield (
                f"Token counters that differ in {', '.join(sorted(self._suspected_labels))} have"
                f" the same values. If they are one server's, it counts twice. {remedy}"
            )
        if self._stray_falls:
            yield "A token counter fell without a restart. Income may be wrong by that fall."
        rate = sum(self.days) // max(sum(hour.busy_gpu_seconds for hour in hours), 1)
        if rate > (ceiling := _MAX_TOKENS_PER_BUSY_SECOND[self._metric]):
            kind = "input" if self._metric == INPUT else "output"
            yield (
                f"Each busy GPU would have served {rate:,} {kind} tokens a second. More than"
                f" {ceiling:,} is implausible, so other GPUs may have served them. {remedy}"
            )

    def _continued(self, series: Sequence[Scrapes], day_ms: range) -> list[Scrapes]:
        """Put each series' last earlier scrape before it. Series that ended yesterday are kept,
        because a copy may continue them."""
        continued = {
            key: last
            for key, last in self._last_scrapes.items()
            if last.at_ms[0] >= day_ms.start - DAY_MS
        }
        for own in series:
            key = frozenset(own.labels.items())
            last = self._last_scrapes.get(key)
            continued[key] = own if last is None else Scrapes.joined([last, own])
            self._last_scrapes[key] = own.where(own.at_ms == own.at_ms[-1])
        return list(continued.values())

    def _rises(self, counter: Scrapes) -> Floats:
        """The tokens between each two scrapes. After a restart, that is the new value."""
        rises = np.diff(counter.values)
        has_fallen = rises < 0
        max_rate = max(_BURST * float(np.median(_rates(counter))), _BURST_TOKENS_PER_MS)
        is_stray = has_fallen & (counter.values[1:] > max_rate * np.diff(counter.at_ms))
        falls = int(has_fallen.sum())
        is_erratic = falls >= _FREQUENT_FALLS and 5 * falls > len(rises)
        if is_erratic or is_stray.sum() > _MAX_STRAY_FALLS:
            labels = dict(counter.labels)
            name = labels.pop("__name__", self._metric)
            listed = ",".join(f'{label}="{text}"' for label, text in sorted(labels.items()))
            raise Incoherent(
                f"the counter {name}{{{listed}}} falls {falls:,} times in a day, so it may mix"
                " several servers behind a load balancer. Scrape each server directly, or leave"
                f" this series out with {option('vllm_selector')}",
                value=falls,
            )
        self._stray_falls += int(is_stray.sum())
        return np.select([is_stray, has_fallen], [0, counter.values[1:]], rises)


def count_tokens(reader: ScrapeReader, period_ms: range) -> tuple[TokenCount, TokenCount]:
    """Count the input and the output tokens."""
    counts = (TokenCount(INPUT, period_ms), TokenCount(OUTPUT, period_ms))
    for count in counts:
        count.read(reader)
    return counts


def _rates(counter: Scrapes) -> Floats:
    """The counter's positive rates in tokens a millisecond, or a single 0."""
    rates: Floats = np.diff(counter.values) / np.maximum(np.diff(counter.at_ms), 1)
    positive: Floats = rates[rates > 0]
    return positive if len(positive) else np.zeros(1)
