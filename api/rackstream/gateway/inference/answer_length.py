"""Computes what a request can cost, and how long an answer its payment buys.

A request with `max_tokens` needs a payment for that many tokens, or for as many as fit into the
context. Without `max_tokens`, the payment decides the length, up to the context's limit:

1. `Cost.least_usd6` covers the input and a short answer, `Cost.most_usd6` the longest one.
2. The gateway reserves an amount between the two, leaving funds for the payer's other requests.
3. `output_tokens` is the length that this amount pays for.

If the operator sets `DEFAULT_MAX_TOKENS`, that fixed length replaces these three steps.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from rackstream.domain.payments.prices import MILLION, Price
from rackstream.gateway.billing.cost import Cost
from rackstream.gateway.inference.request import Endpoint, InferenceRequest

SHORT_ANSWER_TOKENS: Final = 1_024
"""A request without `max_tokens` must pay for an answer of at least this length."""

UNKNOWN_CONTEXT_TOKENS: Final = 4_096
"""The longest answer if the model server does not report its context length."""

OFFERED_TOKENS: Final = 16_384
OFFERED_USD6: Final = 1_000_000
"""Caps the x402 offer for a request without `max_tokens`, together with OFFERED_TOKENS. The
customer pays the whole offer, and can withdraw the unused part only a day later. x402's
official clients pay at most one dollar."""


class AnswerLength(NamedTuple):
    """The length of each answer in tokens: at least `shortest`, at most `longest`. They are equal
    if the request or the operator has set a limit.
    """

    shortest: int
    longest: int

    @classmethod
    def of(
        cls, request: InferenceRequest, default: int | None, context_tokens: int | None
    ) -> AnswerLength:
        """Compute the limits from the operator's `default` and the model's context, if known."""
        fixed = default if request.max_tokens is None else request.max_tokens
        if context_tokens is None:
            longest = UNKNOWN_CONTEXT_TOKENS if fixed is None else fixed
        else:
            longest = max(context_tokens - (request.counted_input or 0), 1)
        if fixed is not None:
            return cls(min(fixed, longest), min(fixed, longest))
        return cls(min(SHORT_ANSWER_TOKENS, longest), longest)

    def cost(self, request: InferenceRequest, price: Price, lowest: Price) -> Cost:
        """Return the request's minimum and maximum cost at `price`. `lowest` is the lowest recent
        price, at which an earlier x402 offer may have been made."""

        def charge(price: Price, tokens: int) -> int:
            return price.charge_up_usd6(request.max_input, tokens * request.answers)

        least = charge(price, self.shortest)
        accepted = least if lowest == price else charge(lowest, self.shortest)
        if self.shortest == self.longest:
            return Cost(least, least, least, accepted)
        offered_tokens = max(self.shortest, min(self.longest, OFFERED_TOKENS))
        offer = max(least, min(charge(price, offered_tokens), OFFERED_USD6))
        return Cost(least, charge(price, self.longest), offer, accepted)

    def output_tokens(self, request: InferenceRequest, price: Price, held_usd6: int) -> int:
        """The length of each answer that `held_usd6` pays for, rounded down."""
        if price.output == 0:
            return self.longest
        left = held_usd6 * MILLION - request.max_input * price.input
        return max(0, min(self.longest, left // (price.output * request.answers)))

    def max_tokens(
        self, request: InferenceRequest, tokens: int, context_tokens: int | None
    ) -> int | None:
        """The token limit to send to the server; None if the context is the tighter limit.

        Plain completions always get a limit, because servers otherwise stop after 16 tokens. Pass
        `context_tokens` only for servers that stop at the end of the context. Such servers reject a
        request if the prompt plus the limit exceeds the context.
        """
        if context_tokens is None:
            return tokens
        fills_context = tokens >= context_tokens - (request.counted_input or 0)
        if fills_context and request.endpoint is not Endpoint.COMPLETIONS:
            return None
        if self.shortest == self.longest and not fills_context:
            return tokens
        room = context_tokens - request.max_input
        return min(tokens, max(room, min(self.shortest, SHORT_ANSWER_TOKENS)))
