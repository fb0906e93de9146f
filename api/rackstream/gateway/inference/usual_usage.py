"""Learns each payer's usual answer length and cache hits, to predict what a request will cost.

Each payer has its own averages, so no customer can steer another's requests. They are kept in
memory: one process serves all of a payer's requests, and a few answers rebuild them.
"""

from __future__ import annotations

from collections import OrderedDict
from dataclasses import dataclass, field
from typing import Final

from rackstream.gateway.inference.answers import Usage
from rackstream.gateway.inference.fleet import Choice, ServedModel
from rackstream.gateway.inference.request import InferenceRequest
from rackstream.types import BPS, Address, ClusterId

FIRST_ANSWER_TOKENS: Final = 256
"""The expected length of an answer for an unknown payer."""

MAX_HABITS: Final = 50_000
_SMOOTHING: Final = 4
"""An answer moves an average by one in this many parts of the difference."""


@dataclass(slots=True)
class _Habit:
    """One payer's averages for one model. `cached_bps` is the share of the input that each cluster
    has billed at its cached price."""

    output_tokens: int
    cached_bps: dict[ClusterId, int] = field(default_factory=dict)


class UsualUsage:
    def __init__(self) -> None:
        self._habits: OrderedDict[tuple[Address, str], _Habit] = OrderedDict()

    def record(
        self, payer: Address, request: InferenceRequest, served: ServedModel, billed: Usage
    ) -> None:
        key = payer, request.model
        tokens = billed.output // request.answers
        habit = self._habits.pop(key, None) or _Habit(tokens)
        habit.output_tokens = _averaged(habit.output_tokens, tokens)
        if served.quote.cached_input is not None and billed.input:
            before = habit.cached_bps.get(served.cluster_id, 0)
            hit_bps = billed.cached * BPS // billed.input
            habit.cached_bps[served.cluster_id] = _averaged(before, hit_bps)
        self._habits[key] = habit
        if len(self._habits) > MAX_HABITS:
            self._habits.popitem(last=False)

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
        if continued_at is not None and hits.get(continued_at):
            # The other clusters have not cached this conversation.
            hits = {continued_at: hits[continued_at]}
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
