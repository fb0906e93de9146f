"""Selects requests from a recorded trace, and spreads them over the replayed hours.

A trace often covers only one busy hour, so its timeline is stretched to fit. Every nth request is
selected. This keeps the requests' order and lengths, and the peaks of the load.
"""

from array import array
from dataclasses import dataclass

from rackstream.domain.errors import TableRefused
from rackstream.oracle.recordings.request_trace import LlmRequest, LlmTrace

MAX_TOKENS = 32_768
"""The maximum number of tokens in a request and its answer together."""


@dataclass(frozen=True)
class RequestPlan:
    """The requests to replay.

    Attributes:
        name: Name of the trace.
        hours: The requests of each hour, in order.
        recorded: Number of requests in the trace.
        left_out: Number of requests that are too long for the model.
        rows_without_tokens, doubts: See LlmTrace.
    """

    name: str
    hours: tuple[tuple[LlmRequest, ...], ...]
    recorded: int
    left_out: int
    rows_without_tokens: int = 0
    doubts: tuple[str, ...] = ()

    @property
    def requests(self) -> tuple[LlmRequest, ...]:
        return tuple(request for hour in self.hours for request in hour)


def plan_requests(trace: LlmTrace, hours: int, an_hour: int) -> RequestPlan:
    """Select `an_hour` requests per hour on average, or all if the trace has fewer.

    Raises TableRefused if no request is short enough for the model.
    """
    possible = array(
        "q",
        (
            index
            for index, request in enumerate(trace.requests)
            if request.context_tokens + request.generated_tokens <= MAX_TOKENS
        ),
    )
    if not possible:
        raise TableRefused(
            f"every request is longer than {MAX_TOKENS} tokens, counting prompt and answer, so"
            f" none can be replayed",
            limit=MAX_TOKENS,
        )
    count = min(hours * an_hour, len(possible))
    places: list[list[LlmRequest]] = [[] for _ in range(hours)]
    for number in range(count):
        request = trace.requests[possible[number * len(possible) // count]]
        places[request.at_us * hours // (trace.span_us + 1)].append(request)
    return RequestPlan(
        name=trace.name,
        hours=tuple(map(tuple, places)),
        recorded=len(trace.requests),
        left_out=len(trace.requests) - len(possible),
        rows_without_tokens=trace.rows_without_tokens,
        doubts=trace.doubts,
    )
