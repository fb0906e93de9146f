"""Learns each payer's usual answer length and cache hits, to predict what a request will cost.

Each payer has its own averages, so no customer can steer another's requests. They are kept in
memory: one process serves all of a payer's requests, and a few answers rebuild them.

A cluster's cached price needs a trial, or a cluster that is cheap only with its cache would never
be found:

1. When a payer first continues a conversation, each cluster with a cached price is presumed to
   have half of the prompt cached. This happens once for each cluster.
2. The cluster's next answer cannot lower that figure, because it only fills the cache.
3. From then on, the figure follows the hits that the cluster bills.
"""

from dataclasses import dataclass, field
from typing import Final

from cachetools import FIFOCache

from rackstream.domain.types import BPS, Address, ClusterId
from rackstream.sell.gateway.inference.answers import Usage
from rackstream.sell.gateway.inference.fleet import Choice, ServedModel
from rackstream.sell.gateway.inference.request import InferenceRequest

FIRST_ANSWER_TOKENS: Final = 256
"""The expected length of an answer for an unknown payer."""

PRESUMED_HIT_BPS: Final = 5_000
"""With this figure, a cluster on trial costs at most twice the usual input price, even if it never
grants its cached price."""

MAX_HABITS: Final = 50_000
_SMOOTHING: Final = 4
"""An answer moves an average by one in this many parts of the difference."""


@dataclass(slots=True)
class _Habit:
    """One payer's averages for one model. `cached_bps` is the share of the input that each cluster
    has billed at its cached price. `tried` has the clusters whose trial has begun, and `warming`
    those of them that have not answered since."""

    output_tokens: int
    cached_bps: dict[ClusterId, int] = field(default_factory=dict)
    tried: frozenset[ClusterId] = frozenset()
    warming: frozenset[ClusterId] = frozenset()

    def begin_trials(self, choices: list[Choice]) -> set[ClusterId]:
        """Presume cache hits at the untried clusters that have a cached price, and return them."""
        quotes = (choice.served.quote for choice in choices)
        untried = {quote.cluster_id for quote in quotes if quote.cached_input is not None}
        untried -= self.tried
        for cluster_id in untried:
            self.cached_bps[cluster_id] = max(self.cached_bps.get(cluster_id, 0), PRESUMED_HIT_BPS)
        self.tried |= untried
        self.warming |= untried
        return untried

    def record_hits(self, cluster_id: ClusterId, hit_bps: int) -> None:
        before = self.cached_bps.get(cluster_id, 0)
        if cluster_id in self.warming:
            self.warming -= {cluster_id}
            hit_bps = max(hit_bps, before)
        self.cached_bps[cluster_id] = _averaged(before, hit_bps)


class UsualUsage:
    def __init__(self) -> None:
        self._habits: FIFOCache[tuple[Address, str], _Habit] = FIFOCache(MAX_HABITS)

    def record(
        self, payer: Address, request: InferenceRequest, served: ServedModel, billed: Usage
    ) -> None:
        key = payer, request.model
        tokens = billed.output // request.answers
        habit = self._habits.pop(key, None) or _Habit(tokens)
        habit.output_tokens = _averaged(habit.output_tokens, tokens)
        if served.quote.cached_input is not None and billed.input:
            habit.record_hits(served.cluster_id, billed.cached * BPS // billed.input)
        self._habits[key] = habit

    def repriced(
        self,
        payer: Address,
        request: InferenceRequest,
        choices: list[Choice],
        continued_at: ClusterId | None,
    ) -> list[Choice]:
        """Set each choice's expected cost for this payer. `continued_at` is the cluster that served
        the conversation's previous turn, if any."""
        habit = self._habits.get((payer, request.model)) or _Habit(FIRST_ANSWER_TOKENS)
        usage = request.expected_usage(habit.output_tokens)
        hits = habit.cached_bps
        if continued_at is not None:
            on_trial = habit.begin_trials(choices)
            if hits.get(continued_at):
                # The other clusters have not cached this conversation.
                hits = {cluster_id: hits[cluster_id] for cluster_id in (continued_at, *on_trial)}
        repriced = []
        for choice in choices:
            price = choice.price
            quote = choice.served.quote
            if quote.cached_input is not None:
                cached = usage.input * hits.get(quote.cluster_id, 0) // BPS
                price = price.with_cached_down(usage.input, cached, quote.cached_input)
            cost_usd6 = price.charge_up_usd6(usage.input, usage.output)
            repriced.append(choice._replace(cost_usd6=cost_usd6))
        return repriced


def _averaged(average: int, newest: int) -> int:
    return average + (newest - average) // _SMOOTHING
