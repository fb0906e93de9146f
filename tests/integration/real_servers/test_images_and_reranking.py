"""The same requests go to llama.cpp directly and through the gateway."""

from random import Random
from unittest.mock import patch

import anthropic
import httpx
import openai
import pytest
from eth_account import Account
from PIL import Image
from x402 import x402ClientSync
from x402.http.clients import x402_requests
from x402.mechanisms.evm import EthAccountSigner
from x402.mechanisms.evm.exact import register_exact_evm_client

from rackstream.domain.payments.x402 import PaymentRequired
from rackstream.sell.gateway.inference.request import Endpoint
from tests.integration.real_servers.test_real_servers import (
    QUESTION,
    charged_tokens,
    question_and_tool_call,
    token_counts,
)
from tests.support.gateway.images import encoded, image_part
from tests.support.gateway.selling import FLOOR, USD, until

CHAT = Endpoint.CHAT
VISION = "llama-vision"
GREEN = encoded()
TEXT = {"type": "text", "text": "Colour?"}
THREE_TOKENS = {"max_tokens": 3, "temperature": 0}
RANKING = {
    "query": "What holds servers? " * 5,
    "documents": ["Rain.", "A rack holds servers.", *"abcdefgh"],
    "top_n": 2,
}


def image_question(endpoint, data=GREEN):
    return [{"role": "user", "content": [image_part(endpoint, data), TEXT]}]


def text(answer):
    return answer["choices"][0]["message"]["content"]


def assert_same_as_direct(sale, model, **body):
    direct = sale.direct(CHAT, model, **THREE_TOKENS, **body)
    answer = sale.post(CHAT, model=model, **THREE_TOKENS, **body)
    assert charged_tokens(sale, answer) == token_counts(direct["usage"])
    assert text(answer.json()) == text(direct)
    return answer


def test_image__official_clients__get_the_server_s_answer_and_count(sale):
    assert [
        name for name, model in sale.models().items() if "image" in model["inputModalities"]
    ] == [VISION]
    direct = sale.direct(CHAT, VISION, messages=image_question(CHAT), **THREE_TOKENS)
    url = sale.shop.gateway.url
    with openai.OpenAI(base_url=f"{url}/v1", api_key=sale.customer.api_key) as client:
        chat = client.chat.completions.with_raw_response.create(
            model=VISION, messages=image_question(CHAT), **THREE_TOKENS
        )
        response = client.responses.with_raw_response.create(
            model=VISION,
            input=image_question(Endpoint.RESPONSES),
            max_output_tokens=3,
            temperature=0,
        )
    with anthropic.Anthropic(base_url=url, api_key=sale.customer.api_key) as client:
        message = client.messages.with_raw_response.create(
            model=VISION,
            messages=image_question(Endpoint.MESSAGES),
            max_tokens=3,
            extra_body=THREE_TOKENS,
        )

    assert chat.parse().choices[0].message.content == text(direct)
    assert response.parse().output_text == message.parse().content[0].text == text(direct)
    for answer in (chat, response, message):
        receipt = sale.receipt(answer.headers["Receipt-Id"])
        assert (receipt["inputTokens"], receipt["outputTokens"]) == token_counts(direct["usage"])
        # A header would say so if the gateway had dropped the image.
        assert not any("ignored" in name.lower() for name in answer.headers)


def test_image__stream_is_abandoned__is_still_charged(sale):
    direct = sale.direct(CHAT, VISION, messages=image_question(CHAT), **THREE_TOKENS)
    body = {
        "model": VISION,
        "messages": image_question(CHAT),
        "stream": True,
        "ignore_eos": True,
        "temperature": 0,
    }
    url = sale.shop.gateway.url + CHAT
    with httpx.stream(
        "POST", url, json=body, headers=sale.customer.pay(USD // 10), timeout=300
    ) as answer:
        next(line for line in answer.iter_lines() if '"content":"' in line)
    assert (
        sale.receipt(answer.headers["Receipt-Id"])["inputTokens"]
        == token_counts(direct["usage"])[0]
    )


def test_image__a_phone_s_photo_from_a_tool__is_read(sale):
    size = (4_032, 3_024)
    noise = Image.frombytes("L", size, Random(1).randbytes(size[0] * size[1]))
    photo = encoded(noise, "JPEG", quality=85)
    assert len(photo) > 8_000_000
    result = {"role": "tool", "tool_call_id": "Oslo", "content": [image_part(CHAT, photo)]}
    question, call = question_and_tool_call("Oslo")
    assert_same_as_direct(sale, VISION, messages=[question, call | {"content": "Wait."}, result])


def test_image__unpaid__is_quoted_within_the_context(sale):
    """The model's context is 512 tokens."""
    unpaid = httpx.post(
        sale.shop.gateway.url + CHAT,
        json={"model": VISION, "messages": image_question(CHAT), **THREE_TOKENS},
    )
    offers = PaymentRequired.from_header(unpaid.headers["PAYMENT-REQUIRED"]).accepts
    assert {offer.amount for offer in offers} == {
        FLOOR.charge_up_usd6(input_tokens=512, output_tokens=3)
    }


def test_image__text_model__is_refused_without_charge_or_ignored_in_earlier_turns(sale):
    spent = sale.customer.channel()["spentUsd6"]
    refused = sale.post(CHAT, model="llama-smol", messages=image_question(CHAT) + QUESTION)
    assert refused.status_code == 400
    assert sale.customer.channel()["spentUsd6"] == spent
    history = [*image_question(CHAT), {"role": "assistant", "content": "Green."}, *QUESTION]
    answer = sale.post(CHAT, model="llama-smol", messages=history, **THREE_TOKENS)
    assert answer.headers["Rackstream-Ignored-Content"] == "image_url"


@pytest.mark.parametrize(
    "data", [encoded(Image.new("RGB", (64, 64)), "WEBP"), GREEN[:60]], ids=["WebP", "cut PNG"]
)
def test_image__the_server_cannot_read_it__the_conversation_goes_on(sale, data):
    refused = sale.post(CHAT, model=VISION, messages=image_question(CHAT, data), **THREE_TOKENS)
    assert refused.status_code == 400
    assert "PNG or JPEG" in refused.json()["error"]["message"]
    history = [
        *image_question(CHAT, data),
        {"role": "assistant", "content": "Black."},
        *image_question(CHAT),
    ]
    answer = sale.post(CHAT, model=VISION, messages=history, **THREE_TOKENS)
    assert answer.status_code == 200
    assert answer.headers["Rackstream-Ignored-Content"] == "image_url"


def test_image__counted_in_advance__is_near_the_server_s_count(sale):
    billed, _ = token_counts(
        sale.direct(CHAT, VISION, messages=image_question(CHAT), **THREE_TOKENS)["usage"]
    )
    counted = sale.post(
        "/v1/messages/count_tokens", model=VISION, messages=image_question(Endpoint.MESSAGES)
    )
    assert billed / 2 <= counted.json()["input_tokens"] <= 2 * billed


@pytest.mark.parametrize("path", ["/rerank", "/v2/rerank"])
def test_rerank__other_paths__are_sold_too(sale, path):
    """The query asks what holds servers. Document 1 is "A rack holds servers"."""
    answer = sale.post(path, model="llama-rerank", instruction="Find racks.", **RANKING)
    assert answer.json()["results"][0]["index"] == 1
    assert answer.headers["Rackstream-Ignored-Fields"] == "instruction"


def test_chat__the_server_s_own_fields__are_applied_or_named(sale):
    penalty = {"repeat_penalty": 5, "repeat_last_n": 0}
    answer = assert_same_as_direct(sale, "llama-smol", messages=QUESTION, user="ann", **penalty)
    assert answer.headers["Rackstream-Ignored-Fields"] == "user"


@pytest.mark.parametrize("method", ["key", "voucher", "x402"])
def test_rerank__each_payment__gets_the_server_s_scores_and_count(sale, method):
    url = sale.shop.gateway.url + Endpoint.RERANK
    body = {"model": "llama-rerank", **RANKING}
    if method == "key":
        answer = sale.post(Endpoint.RERANK, **body)
    elif method == "voucher":
        answer = httpx.post(url, json=body, headers=sale.customer.pay(USD), timeout=300)
    else:
        payer = Account.create()
        sale.shop.mint(payer.address, USD)
        client = register_exact_evm_client(x402ClientSync(), EthAccountSigner(payer))
        client.set_spend_controls({"allowed_assets": True})
        # The client dates its payment by the clock, and the test chain lives in the past.
        earlier = sale.receipt(sale.post(Endpoint.RERANK, **body).headers["Receipt-Id"])
        with patch("time.time", return_value=earlier["servedAt"]), x402_requests(client) as session:
            answer = session.post(url, json=body, timeout=300)
    direct = sale.direct(Endpoint.RERANK, "llama-rerank", **RANKING)
    assert charged_tokens(sale, answer) == token_counts(direct["usage"])
    assert answer.json()["results"] == [pytest.approx(row, abs=0.01) for row in direct["results"]]
    # Only the second document answers the query.
    assert direct["results"][0]["index"] == 1


def test_rerank__kinds_are_mixed_up__is_refused(sale):
    answer = sale.post(Endpoint.EMBEDDINGS, model="llama-rerank", input="a")
    assert "this is a reranking model" in answer.json()["error"]["message"]
    assert sale.post(Endpoint.RERANK, model="llama-smol", **RANKING).status_code == 400


def test_models__deleted_from_ollama__leaves_the_list_and_returns(sale):
    with httpx.Client(base_url=sale.servers["ollama-mini"].url) as ollama:

        def rename(old, new):
            ollama.post("/api/copy", json={"source": old, "destination": new}).raise_for_status()
            ollama.request("DELETE", "/api/delete", json={"model": old}).raise_for_status()

        rename("mini", "renamed")
        try:
            until(lambda: "ollama-mini" not in sale.models(), "the model has left", seconds=60)
            assert "ollama-smol" in sale.models()
            assert "is not on its server" in httpx.get(f"{sale.shop.gateway.url}/metrics").text
        finally:
            rename("renamed", "mini")
    until(lambda: "ollama-mini" in sale.models(), "the model is back", seconds=60)
