"""Sizes a request's input: an upper bound for its payment, and an estimate for its client.

Only text is counted by the server. llama.cpp would skip images, and others would decode them
without payment.
"""

from dataclasses import replace
from typing import Final

from rackstream.sell.gateway.inference.answers import context_error
from rackstream.sell.gateway.inference.fleet import Choice, ServedModel
from rackstream.sell.gateway.inference.model_info import ModelInfo
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest
from rackstream.sell.gateway.inference.upstream import UpstreamAnswered

_COUNT_ABOVE_TOKENS: Final = 2_000
"""The server is asked to count a prompt only if it may have more tokens than this."""

_BYTES_PER_TOKEN: Final = 3
"""The assumed bytes per token. English text and code have a few more bytes per token, so the
estimated token counts are a little too high."""


async def with_counted_input(
    info: ModelInfo, request: InferenceRequest, choices: list[Choice]
) -> InferenceRequest:
    """Count a long prompt's tokens. Without a count, the payment must cover a token per byte.

    Returns a copy of the request whose `max_input` holds for all these servers. Raises
    UpstreamAnswered if a chat is too long for every server.
    """
    images = len(request.attachments.images)
    if added := max(choice.served.added_tokens(images) for choice in choices):
        request = replace(request, template_tokens=added)
    counted = await _count_text(info, request.without_images(), choices)
    if images:
        longest = _longest_context(info, choices)
        return replace(request, counted_text=counted, context_tokens=longest)
    return request if counted is None else replace(request, counted_input=counted)


async def sized_for(
    info: ModelInfo, request: InferenceRequest, choice: Choice, *, asked: Choice
) -> InferenceRequest:
    """Have the server that gets a request count its prompt, if the server that was `asked` did not.

    Only a count lets the gateway lower `max_tokens` to fit this server's context. Raises
    UpstreamAnswered if a chat is too long for it.
    """
    if request.counted_input is not None or choice is asked:
        return request
    return await with_counted_input(info, request, [choice])


async def estimated_input(info: ModelInfo, request: InferenceRequest, served: ServedModel) -> int:
    """Return the server's count of the text, or else an estimate, plus the images' usual tokens."""
    text = request.without_images()
    tokens = await info.count_input(served, text)
    if not tokens:
        tokens = text.prompt.max_tokens(served.count or _estimate_tokens) + served.template_tokens
    return tokens + sum(attached.image.usual_tokens for attached in request.attachments.images)


async def _count_text(
    info: ModelInfo, request: InferenceRequest, choices: list[Choice]
) -> int | None:
    context_tokens = info.context_tokens(choices[0].served)
    # If `max_tokens` may not fit beside the prompt, the exact count is needed to lower it.
    may_overflow = (
        context_tokens is not None
        and request.max_input + (request.max_tokens or 0) > context_tokens
    )
    if request.max_input <= _COUNT_ABOVE_TOKENS and not may_overflow:
        return None
    counted = await info.count_input(choices[0].served, request)
    if counted is None:
        return None
    if request.endpoint is Endpoint.CHAT and not request.fields.get("truncate_prompt_tokens"):
        longest = _longest_context(info, choices)
        if longest is not None and counted > longest:
            reason = f"{counted} tokens > {longest} maximum of the model's context"
            raise UpstreamAnswered(context_error(reason))
    return counted


def _longest_context(info: ModelInfo, choices: list[Choice]) -> int | None:
    """Return the longest context among the servers; None if one of them is unknown."""
    lengths = [info.context_tokens(choice.served) or 0 for choice in choices]
    return max(lengths) if all(lengths) else None


def _estimate_tokens(text: str) -> int:
    return len(text.encode()) // _BYTES_PER_TOKEN
