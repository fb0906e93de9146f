"""What a request can cost, and how long an answer its payment buys."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest

from rackstream.domain.payments.prices import Price
from rackstream.gateway.billing.cost import Cost
from rackstream.gateway.inference.answer_length import (
    OFFERED_TOKENS,
    OFFERED_USD6,
    SHORT_ANSWER_TOKENS,
    UNKNOWN_CONTEXT_TOKENS,
    AnswerLength,
)
from rackstream.gateway.inference.request import Endpoint, InferenceRequest

PRICE = Price(1_000_000, 2_000_000)
"""One and two units a token."""

CONTEXT = 131_072


def asked(**fields: Any) -> InferenceRequest:
    body = {"model": "m", "messages": [{"role": "user", "content": "hi"}]} | fields
    return replace(
        InferenceRequest.parse(Endpoint.CHAT, json.dumps(body).encode()), counted_input=10
    )


@pytest.mark.parametrize(
    ("fields", "default", "context", "shortest", "longest"),
    [
        ({}, None, CONTEXT, SHORT_ANSWER_TOKENS, CONTEXT - 10),
        ({}, None, None, SHORT_ANSWER_TOKENS, UNKNOWN_CONTEXT_TOKENS),
        ({}, None, 500, 490, 490),
        ({}, 300, CONTEXT, 300, 300),
        ({"max_tokens": 32_000}, None, 500, 490, 490),
        ({"max_tokens": 7}, 300, CONTEXT, 7, 7),
    ],
)
def test_of__any_limit__the_nearest_one_holds(fields, default, context, shortest, longest):
    assert AnswerLength.of(asked(**fields), default, context) == AnswerLength(shortest, longest)


def test_cost__no_limit__offers_no_more_than_clients_pay_by_default():
    length = AnswerLength.of(asked(n=2), None, CONTEXT)
    short = 10 + 4 * SHORT_ANSWER_TOKENS
    offered = 10 + 4 * OFFERED_TOKENS
    most = 10 + 4 * (CONTEXT - 10)

    assert length.cost(asked(n=2), PRICE, PRICE) == Cost(short, most, offered, short)

    dear = length.cost(asked(n=2), Price(0, 10**8), PRICE)
    assert dear.offer_usd6 == OFFERED_USD6
    dearest = length.cost(asked(n=2), Price(0, 10**9), PRICE)
    assert dearest.offer_usd6 == dearest.least_usd6 > OFFERED_USD6


def test_cost__limit_named__is_exactly_that_even_above_a_dollar():
    one = asked(max_tokens=1_000_00)
    cost = AnswerLength.of(one, None, CONTEXT).cost(one, Price(0, 10**8), Price(0, 5 * 10**7))
    assert cost == Cost(10_000_000, 10_000_000, 10_000_000, 5_000_000)


@pytest.mark.parametrize("held", [10, 11, 12, 2_058, 262_134, 10**9])
def test_output_tokens__any_payment__is_never_exceeded_and_buys_what_fits(held):
    one = asked()
    length = AnswerLength.of(one, None, CONTEXT)
    tokens = length.output_tokens(one, PRICE, held)
    assert PRICE.charge_up_usd6(10, tokens) <= held
    assert tokens == length.longest or PRICE.charge_up_usd6(10, tokens + 1) > held


def test_output_tokens__least_payment__covers_the_named_limit():
    one = asked(max_tokens=77, n=3)
    price = Price(333_333, 777_777)
    length = AnswerLength.of(one, None, None)
    assert length.output_tokens(one, price, length.cost(one, price, price).least_usd6) == 77


@pytest.mark.parametrize(
    ("counted", "tokens", "sent"),
    [
        # The whole context is paid for: the server ends the answer where it ends.
        (10, CONTEXT - 10, None),
        (10, 50_000, 50_000),
        # The prompt leaves less room than was paid for.
        (100_000, 31_072, None),
        (None, 131_050, CONTEXT - 32 - 16 - len("userhi")),
    ],
)
def test_max_tokens__no_limit_named__fits_beside_the_prompt(counted, tokens, sent):
    one = replace(asked(), counted_input=counted)
    one = replace(one, prompt=one.prompt._replace(ids=counted or 0))
    assert AnswerLength.of(one, None, CONTEXT).max_tokens(one, tokens, CONTEXT) == sent


@pytest.mark.parametrize("counted", [10, None])
def test_max_tokens__limit_above_the_context__is_left_to_a_strict_server(counted):
    one = replace(asked(max_tokens=32_000), counted_input=counted)
    length = AnswerLength.of(one, None, 2_048)
    assert length.max_tokens(one, length.longest, 2_048) is None
    assert length.max_tokens(one, length.longest, None) == 2_048 - (counted or 0)


@pytest.mark.parametrize(("counted", "sent"), [(10, CONTEXT - 10), (None, CONTEXT - 32 - 16 - 16)])
def test_max_tokens__completion__is_always_sent(counted, sent):
    body = json.dumps({"model": "m", "prompt": "0123456789abcdef"}).encode()
    one = replace(InferenceRequest.parse(Endpoint.COMPLETIONS, body), counted_input=counted)
    length = AnswerLength.of(one, None, CONTEXT)
    assert length.max_tokens(one, length.longest, CONTEXT) == sent
