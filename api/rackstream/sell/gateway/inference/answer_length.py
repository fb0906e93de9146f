"""Computes what a request can cost, and how long an answer its payment buys.

A request with `max_tokens` needs a payment for that many tokens, or for as many as fit into the
context. Without `max_tokens`:

1. Compute the cost with a short answer (`Cost.least_usd6`) and with the longest (`most_usd6`).
2. Reserve the cost of the longest, or else the last of the payer's money.
3. Limit the answer to the length that the reserved amount pays for (`output_tokens`).

If the operator sets `DEFAULT_MAX_TOKENS`, that fixed length replaces these three steps.
"""

from typing import Final, NamedTuple

from rackstream.domain.payments.prices import MILLION, Price
from rackstream.sell.gateway.billing.cost import Cost
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest

SHORT_ANSWER_TOKENS: Final = 1_024
"""The answer length, in tokens, that a request without `max_tokens` must at least pay for."""

UNKNOWN_CONTEXT_TOKENS: Final = 4_096
"""The default limit on an answer's tokens if the model server reports no context length."""

OFFERED_TOKENS: Final = 16_384
OFFERED_USD6: Final = 1_000_000
"""For a request without `max_tokens`, an x402 offer asks for at most this much, and for at most
OFFERED_TOKENS tokens. The customer pays the whole offer, and must wait a day to withdraw the unused
part. Also, x402's official clients refuse to pay more than one dollar."""

LONG_ANSWER_USD6: Final = 250_000
"""By API key or voucher, a cheap model's answer may exceed OFFERED_TOKENS, up to this cost."""


class AnswerLength(NamedTuple):
    """The range for an answer's token limit. The payment decides where in the range the limit lies.
    If the request or the operator sets the limit, `shortest` equals `longest`."""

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
            tokens = min(fixed, longest)
            return cls(tokens, tokens)
        return cls(min(SHORT_ANSWER_TOKENS, longest), longest)

    def cost(self, request: InferenceRequest, price: Price, lowest: Price) -> Cost:
        """Return the request's minimum and maximum cost at `price`. An x402 payment may be based on
        an earlier offer, so it only has to cover the cost at `lowest`, the lowest recent price."""

        def charge(price: Price, tokens: int) -> int:
            return price.charge_up_usd6(request.max_input, tokens * request.answers)

        min_usd6 = charge(price, self.shortest)
        accepted_usd6 = min_usd6 if lowest == price else charge(lowest, self.shortest)
        if self.shortest == self.longest:
            return Cost(min_usd6, min_usd6, min_usd6, accepted_usd6)
        offered_tokens = max(self.shortest, min(self.longest, OFFERED_TOKENS))
        offer_usd6 = max(min_usd6, min(charge(price, offered_tokens), OFFERED_USD6))
        max_usd6 = min(charge(price, self.longest), max(offer_usd6, LONG_ANSWER_USD6))
        return Cost(min_usd6, max_usd6, offer_usd6, accepted_usd6)

    def output_tokens(self, request: InferenceRequest, price: Price, held_usd6: int) -> int:
        """Return how many tokens per answer `held_usd6` pays for, rounded down."""
        if price.output == 0:
            return self.longest
        left = held_usd6 * MILLION - request.max_input * price.input
        affordable = left // (price.output * request.answers)
        return max(0, min(self.longest, affordable))

    def max_tokens(
        self, request: InferenceRequest, tokens: int, context_tokens: int | None
    ) -> int | None:
        """Return the token limit to send to the server, or None to let the context end the answer.

        Pass `context_tokens` only for a server that stops at the end of its context. Such a server
        rejects a request whose prompt plus limit exceeds the context, so the limit is lowered or
        omitted. Plain completions always get a limit, because they would otherwise stop after 16
        tokens. The size of images is unknown, so they lower no limit.
        """
        if context_tokens is None:
            return tokens
        fills_context = tokens >= context_tokens - (request.counted_input or 0)
        if fills_context and request.endpoint is not Endpoint.COMPLETIONS:
            return None
        if request.has_images or (self.shortest == self.longest and not fills_context):
            return tokens
        # `max_input` may overstate the prompt, so a short answer is allowed even without room.
        room = context_tokens - request.max_input
        short_answer = min(self.shortest, SHORT_ANSWER_TOKENS)
        return min(tokens, max(room, short_answer))
