"""What a request can cost, and how long an answer its payment buys."""

import json
from dataclasses import replace
from typing import Any

import pytest

from rackstream.domain.payments.prices import Price
from rackstream.sell.gateway.billing.cost import Cost
from rackstream.sell.gateway.inference.answer_length import (
    OFFERED_TOKENS,
    OFFERED_USD6,
    SHORT_ANSWER_TOKENS,
    UNKNOWN_CONTEXT_TOKENS,
    AnswerLength,
)
from rackstream.sell.gateway.inference.metering import MESSAGE_TOKENS, TEMPLATE_TOKENS
from rackstream.sell.gateway.inference.request import Endpoint, InferenceRequest

PRICE = Price(input=1_000_000, output=2_000_000)
"""One and two units a token."""

CONTEXT = 131_072
PROMPT_TOKENS = 10


def chat_request(**fields: Any) -> InferenceRequest:
    body = {"model": "m", "messages": [{"role": "user", "content": "hi"}]} | fields
    return replace(
        InferenceRequest.parse(Endpoint.CHAT, json.dumps(body).encode()),
        counted_input=PROMPT_TOKENS,
    )


@pytest.mark.parametrize(
    ("fields", "default", "context", "shortest", "longest"),
    [
        pytest.param(
            {}, None, CONTEXT, SHORT_ANSWER_TOKENS, CONTEXT - PROMPT_TOKENS, id="no limit"
        ),
        pytest.param({}, None, None, SHORT_ANSWER_TOKENS, UNKNOWN_CONTEXT_TOKENS, id="no context"),
        pytest.param({}, None, 500, 500 - PROMPT_TOKENS, 500 - PROMPT_TOKENS, id="small context"),
        pytest.param({}, 300, CONTEXT, 300, 300, id="operator's default"),
        pytest.param(
            {"max_tokens": 32_000}, None, 500, 500 - PROMPT_TOKENS, 500 - PROMPT_TOKENS, id="capped"
        ),
        pytest.param({"max_tokens": 7}, 300, CONTEXT, 7, 7, id="request overrides the default"),
    ],
)
def test_of__request_default_and_context_limits__uses_the_tightest(
    fields, default, context, shortest, longest
):
    length = AnswerLength.of(chat_request(**fields), default, context)

    assert length == AnswerLength(shortest, longest)


def test_cost__no_limit__offer_stays_within_the_clients_default_budget():
    """The prompt costs 10 units. Each of the two answers costs 2 units per token."""
    length = AnswerLength.of(chat_request(n=2), default=None, context_tokens=CONTEXT)
    short = 10 + 2 * 2 * SHORT_ANSWER_TOKENS
    offered = 10 + 2 * 2 * OFFERED_TOKENS

    assert length.cost(chat_request(n=2), PRICE, PRICE) == Cost(
        least_usd6=short, most_usd6=250_000, offer_usd6=offered, accepted_usd6=short
    )


def test_cost__expensive_model__offer_is_capped_but_covers_a_short_answer():
    length = AnswerLength.of(chat_request(n=2), default=None, context_tokens=CONTEXT)

    expensive = length.cost(chat_request(n=2), Price(input=0, output=10**8), PRICE)
    assert expensive.offer_usd6 == OFFERED_USD6

    # At ten times that price, even a short answer costs more than the cap.
    most_expensive = length.cost(chat_request(n=2), Price(input=0, output=10**9), PRICE)
    assert most_expensive.offer_usd6 == most_expensive.least_usd6 > OFFERED_USD6


def test_cost__max_tokens_given__is_their_full_price_even_above_a_dollar():
    """100,000 tokens cost $10 at the current price, and $5 at the lowest recent one."""
    request = chat_request(max_tokens=100_000)
    cost = AnswerLength.of(request, default=None, context_tokens=CONTEXT).cost(
        request, Price(input=0, output=10**8), Price(input=0, output=5 * 10**7)
    )
    assert cost == Cost(
        least_usd6=10_000_000, most_usd6=10_000_000, offer_usd6=10_000_000, accepted_usd6=5_000_000
    )


@pytest.mark.parametrize("held", [10, 11, 12, 2_058, 262_134, 10**9])
def test_output_tokens__any_payment__buys_as_many_tokens_as_it_covers(held):
    request = chat_request()
    length = AnswerLength.of(request, default=None, context_tokens=CONTEXT)
    tokens = length.output_tokens(request, PRICE, held)

    assert PRICE.charge_up_usd6(input_tokens=PROMPT_TOKENS, output_tokens=tokens) <= held
    assert (
        tokens == length.longest
        or PRICE.charge_up_usd6(input_tokens=PROMPT_TOKENS, output_tokens=tokens + 1) > held
    )


def test_output_tokens__least_payment__covers_the_named_limit():
    request = chat_request(max_tokens=77, n=3)
    price = Price(input=333_333, output=777_777)
    length = AnswerLength.of(request, default=None, context_tokens=None)

    assert length.output_tokens(request, price, length.cost(request, price, price).least_usd6) == 77


@pytest.mark.parametrize(
    ("counted", "tokens", "sent"),
    [
        # The whole context is paid for: the server ends the answer where it ends.
        (PROMPT_TOKENS, CONTEXT - PROMPT_TOKENS, None),
        (PROMPT_TOKENS, 50_000, 50_000),
        # The prompt leaves less room than was paid for.
        (100_000, CONTEXT - 100_000, None),
        # Without a count, each byte is a token, which leaves less room than was paid for.
        (None, 131_050, CONTEXT - TEMPLATE_TOKENS - MESSAGE_TOKENS - len("userhi")),
    ],
)
def test_max_tokens__no_limit_named__fits_beside_the_prompt(counted, tokens, sent):
    """The prompt has `counted` tokens, `tokens` are paid for, and the server gets the limit
    `sent`."""
    request = replace(chat_request(), counted_input=counted)
    request = replace(request, prompt=request.prompt._replace(ids=counted or 0))
    length = AnswerLength.of(request, default=None, context_tokens=CONTEXT)

    assert length.max_tokens(request, tokens, CONTEXT) == sent


@pytest.mark.parametrize("counted", [10, None])
def test_max_tokens__limit_above_the_context__is_sent_only_if_the_context_is_unknown(counted):
    request = replace(chat_request(max_tokens=32_000), counted_input=counted)
    length = AnswerLength.of(request, default=None, context_tokens=2_048)
    assert length.max_tokens(request, length.longest, context_tokens=2_048) is None
    assert length.max_tokens(request, length.longest, context_tokens=None) == 2_048 - (counted or 0)


@pytest.mark.parametrize(
    ("counted", "sent"),
    [
        (PROMPT_TOKENS, CONTEXT - PROMPT_TOKENS),
        (None, CONTEXT - TEMPLATE_TOKENS - MESSAGE_TOKENS - len("0123456789abcdef")),
    ],
)
def test_max_tokens__completion__is_always_sent(counted, sent):
    body = json.dumps({"model": "m", "prompt": "0123456789abcdef"}).encode()
    request = replace(InferenceRequest.parse(Endpoint.COMPLETIONS, body), counted_input=counted)
    length = AnswerLength.of(request, default=None, context_tokens=CONTEXT)

    assert length.max_tokens(request, length.longest, CONTEXT) == sent
