"""Each receipt is compared with the count of the real server."""

import asyncio
import hashlib
import json
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import httpx
import openai
import pytest

from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.chain.record.directory import Directory
from rackstream.domain.payments.prices import Price
from rackstream.domain.payments.x402 import PaymentRequired
from rackstream.domain.redaction import host_of
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.own.income.reader import newest_block
from rackstream.sell.gateway.inference.upstream import DEFAULT_SLOTS
from rackstream.sell.sales.reader import SalesReader
from tests.integration.real_servers.conftest import CACHED_PRICE, OLLAMA_CONTEXT
from tests.support.gateway.selling import FLOOR, until
from tests.support.measuring.reporting import CLUSTER

CHAT, EMBEDDINGS = "/v1/chat/completions", "/v1/embeddings"
CHAT_MODELS = ["llama-smol", "ollama-smol"]

QUESTION = [{"role": "user", "content": "Describe a rack."}]
CITY = {
    "type": "object",
    "properties": {"city": {"type": "string", "enum": ["Paris", "Rome", "Oslo"]}},
    "required": ["city"],
}
TOOLS = [{"type": "function", "function": {"name": "weather", "parameters": CITY}}]


def question_and_tool_call(city, arguments=None):
    """A question and its tool call. After two of them, the small model calls the tool too."""
    function = {"name": "weather", "arguments": arguments or json.dumps({"city": city})}
    call = {"id": city, "type": "function", "function": function}
    return [
        {"role": "user", "content": f"Weather in {city}?"},
        {"role": "assistant", "content": None, "tool_calls": [call]},
    ]


def token_counts(usage):
    return usage["prompt_tokens"], usage.get("completion_tokens", 0)


def events(answer):
    lines = answer.text.splitlines()
    return [json.loads(line[6:]) for line in lines if line.startswith("data: {")]


def charged_tokens(sale, answer):
    """The receipt's tokens, which the answer must show too, with the customer's model name."""
    assert answer.status_code == 200, answer.text
    receipt = sale.receipt(answer.headers["Receipt-Id"])
    parts = events(answer) or [answer.json()]
    assert {part["model"] for part in parts} == {receipt["model"]}
    assert token_counts(parts[-1]["usage"]) == (receipt["inputTokens"], receipt["outputTokens"])
    assert receipt["answerHash"] == "0x" + hashlib.sha256(answer.content).hexdigest()
    return token_counts(parts[-1]["usage"])


def slots_of(sale, name):
    host = host_of(sale.servers[name].url)
    return sale.shop.gateway.figure(f'server_slots{{host="{host}"}}')


def test_models__discovered__have_kind_context_and_slots(sale):
    until(lambda: all(slots_of(sale, name) != DEFAULT_SLOTS for name in sale.servers), "found")
    assert {
        name: (model["kind"], model["contextLength"], slots_of(sale, name))
        for name, model in sale.models().items()
    } == {
        "llama-smol": ("chat", 512, 2),
        "llama-mini": ("embedding", 512, 4),
        "llama-vision": ("chat", 512, 1),
        "llama-rerank": ("rerank", 512, 4),
        "ollama-smol": ("chat", OLLAMA_CONTEXT, 1),
        "ollama-mini": ("embedding", OLLAMA_CONTEXT, 1),
    }


@pytest.mark.parametrize("model", CHAT_MODELS)
def test_chat__whole_and_streamed__is_charged_as_counted(sale, model):
    body = {"model": model, "messages": QUESTION, "max_tokens": 3, "temperature": 0}
    counted = token_counts(sale.direct(CHAT, **body)["usage"])
    stream = {"stream": True, "stream_options": {"include_usage": True}}
    assert charged_tokens(sale, sale.post(CHAT, **body)) == counted
    assert charged_tokens(sale, sale.post(CHAT, **body, **stream)) == counted


def test_chat__two_answers__are_both_charged(sale):
    body = {"model": "llama-smol", "messages": QUESTION, "max_tokens": 3, "temperature": 0}
    input_tokens, output_tokens = token_counts(sale.direct(CHAT, **body)["usage"])
    assert charged_tokens(sale, sale.post(CHAT, **body, n=2)) == (input_tokens, 2 * output_tokens)


def test_chat__own_conversation__costs_the_cached_price(sale):
    first = sale.post(CHAT, model="llama-smol", messages=QUESTION, max_tokens=1, stream=True)
    messages = [*QUESTION, {"role": "assistant", "content": "A frame."}, *QUESTION]

    answer = sale.post(CHAT, model="llama-smol", messages=messages, max_tokens=1)

    cached = sale.receipt(first.headers["Receipt-Id"])["inputTokens"]
    total = answer.json()["usage"]["prompt_tokens"]
    price = (cached * CACHED_PRICE + (total - cached) * FLOOR.input) // total
    assert sale.receipt(answer.headers["Receipt-Id"])["inputPrice"] == price


@pytest.mark.parametrize("model", CHAT_MODELS)
def test_chat__another_payer_has_sent_the_prompt__price_and_usage_do_not_tell(sale, model):
    messages = [{"role": "user", "content": "The secret is a rack of seven servers."}]
    guesser = replace(sale, customer=sale.shop.customer(1 + CHAT_MODELS.index(model), 10**6))
    first = sale.post(CHAT, model=model, messages=messages, max_tokens=1).json()

    guess = guesser.post(CHAT, model=model, messages=messages, max_tokens=1)

    assert guess.json()["usage"] == first["usage"]
    assert not {"cache_n", "prompt_n", "prompt_ms"} & set(guess.json().get("timings", ()))
    assert sale.receipt(guess.headers["Receipt-Id"])["inputPrice"] == FLOOR.input


@pytest.mark.parametrize("limit", [40, 18, 6])
def test_chat__tool_call_whole_or_cut__is_charged_with_its_markup(sale, limit):
    """40 tokens are enough for the whole call. The lower limits cut it off."""
    messages = [
        *question_and_tool_call("Rome"),
        *question_and_tool_call("Oslo"),
        question_and_tool_call("Paris")[0],
    ]
    answer = sale.post(
        CHAT, model="llama-smol", messages=messages, tools=TOOLS, tool_choice="required",
        parallel_tool_calls=False, max_tokens=limit, temperature=0,
    )  # fmt: skip
    direct = sale.direct(CHAT, "llama-smol", messages=messages, tools=TOOLS, max_tokens=1)
    assert charged_tokens(sale, answer) == (
        direct["usage"]["prompt_tokens"],
        answer.json()["timings"]["predicted_n"],
    )


@pytest.mark.parametrize("model", CHAT_MODELS)
def test_stream__stopped_by_the_customer__pays_its_whole_input(sale, model):
    body = {"model": model, "messages": [{"role": "user", "content": "机架是柜子。Count to 99."}]}
    with httpx.stream(
        "POST", sale.shop.gateway.url + CHAT, headers={"x-api-key": sale.customer.api_key},
        json=body | {"stream": True, "max_tokens": 60, "temperature": 0}, timeout=300,
    ) as answer:  # fmt: skip
        next(line for line in answer.iter_lines() if '"content":"' in line)
    receipt = sale.receipt(answer.headers["Receipt-Id"])
    assert (
        receipt["inputTokens"] == sale.direct(CHAT, **body, max_tokens=1)["usage"]["prompt_tokens"]
    )
    assert 0 < receipt["outputTokens"] < 60


def test_chat__ollama_would_write_past_its_context__ends_at_the_paid_limit(sale):
    schema = {"type": "array", "items": {"enum": [1, 2, 3]}, "minItems": OLLAMA_CONTEXT}
    answer = sale.post(
        CHAT, model="ollama-smol", messages=QUESTION, temperature=0.7, seed=1,
        response_format={"type": "json_schema", "json_schema": {"name": "a", "schema": schema}},
    )  # fmt: skip
    _, output_tokens = charged_tokens(sale, answer)
    assert output_tokens == OLLAMA_CONTEXT
    assert answer.json()["choices"][0]["finish_reason"] == "length"


@pytest.mark.parametrize("model", CHAT_MODELS)
def test_chat__limit_above_the_context__is_lowered_to_it(sale, model):
    def offer(**limit):
        body = {"model": model, "messages": QUESTION, **limit}
        unpaid = httpx.post(sale.shop.gateway.url + CHAT, json=body)
        offers = PaymentRequired.from_header(unpaid.headers["PAYMENT-REQUIRED"]).accepts
        return max(offer.amount for offer in offers)

    assert offer(max_tokens=10**6) <= offer()
    answer = sale.post(CHAT, model=model, messages=QUESTION, max_tokens=10**6, stop=[" "])
    input_tokens, _ = charged_tokens(sale, answer)
    assert input_tokens > 0


@pytest.mark.parametrize("model", ["llama-mini", "ollama-mini"])
def test_embeddings__official_client__gets_the_server_s_vectors_and_count(sale, model):
    texts = ["a rack", "holds servers"]
    url = f"{sale.shop.gateway.url}/v1"
    key = sale.customer.api_key
    with openai.OpenAI(base_url=url, api_key=key) as client:
        answer = client.embeddings.with_raw_response.create(model=model, input=texts)
    direct = sale.direct(EMBEDDINGS, model, input=texts)
    assert charged_tokens(sale, answer.http_response) == token_counts(direct["usage"])
    vector = direct["data"][1]["embedding"]
    assert answer.parse().data[1].embedding == pytest.approx(vector, abs=1e-3)


def test_embeddings__fewer_dimensions__are_delivered_or_refused(sale):
    answer = sale.post(EMBEDDINGS, model="ollama-mini", input="a", dimensions=64)
    assert len(answer.json()["data"][0]["embedding"]) == 64
    assert sale.post(EMBEDDINGS, model="llama-mini", input="a", dimensions=64).status_code == 422


TOO_LONG_MESSAGE = {"role": "user", "content": "rack " * 600}
CUT_CALL = [*question_and_tool_call("Rome", '{"city": "Ro'), *QUESTION]
BAD_SCHEMA = {"type": "json_schema", "json_schema": {"name": "a", "schema": {"$ref": "#/$defs/x"}}}


@pytest.mark.parametrize(
    ("model", "body", "reason"),
    [
        (
            "llama-smol",
            {"messages": QUESTION, "tools": [{"type": "function", "name": "f"}], "stream": True},
            "tool",
        ),
        (
            "llama-smol",
            {"messages": QUESTION, "tools": [{"type": "function", "name": "f"}]},
            "tool",
        ),
        ("llama-smol", {"messages": [TOO_LONG_MESSAGE]}, "context"),
        ("llama-mini", {"input": TOO_LONG_MESSAGE["content"]}, "too large"),
        ("llama-mini", {"messages": QUESTION}, "logits"),
        ("ollama-smol", {"messages": QUESTION, "response_format": BAD_SCHEMA}, "schema"),
        ("ollama-smol", {"messages": [TOO_LONG_MESSAGE]}, "context"),
        (
            "ollama-smol",
            {"messages": [TOO_LONG_MESSAGE, {"role": "assistant", "content": "Yes."}, *QUESTION]},
            "context",
        ),
        ("ollama-mini", {"input": TOO_LONG_MESSAGE["content"]}, "context"),
    ],
)
def test_request__customer_s_mistake__is_400_with_the_reason_and_free(sale, model, body, reason):
    before = sale.customer.channel()["spentUsd6"]
    answer = sale.post(EMBEDDINGS if "input" in body else CHAT, model=model, max_tokens=2, **body)
    assert answer.status_code == 400, answer.text
    assert reason in answer.json()["error"]["message"]
    assert sale.customer.channel()["spentUsd6"] == before


def test_chat__earlier_tool_call_was_cut_off__is_answered(sale):
    answer = sale.post(CHAT, model="llama-smol", messages=CUT_CALL, tools=TOOLS, max_tokens=2)
    assert answer.status_code == 200, answer.text


def test_burst__above_the_slots__is_served(sale):
    """The server has two slots, and gets eight requests at once."""

    def ask(_):
        return sale.post(CHAT, model="llama-smol", messages=QUESTION, max_tokens=2).status_code

    with ThreadPoolExecutor(8) as threads:
        assert list(threads.map(ask, range(8))) == [200] * 8


def test_chat__ollama_lacks_the_tools_or_the_context__llama_cpp_answers(sale):
    for name in CHAT_MODELS:
        server = sale.servers[name]
        models = {"mixed": server.models[0].upstream_name}
        sale.quote("mixed", server=replace(server.fleet_entry(CLUSTER), models=models))
    until(lambda: len(sale.models().get("mixed", {}).get("clusters", ())) == 2, "reloaded")
    long_question = [{"role": "user", "content": "rack " * OLLAMA_CONTEXT}]

    # Idle servers of equal price take turns, so Ollama gets at least one of two requests first.
    for body in [{"messages": QUESTION, "tools": TOOLS}] * 2 + [{"messages": long_question}] * 2:
        answer = sale.post(CHAT, model="mixed", max_tokens=1, **body)
        assert answer.status_code == 200, answer.text
        assert "timings" in answer.json(), "only llama.cpp reports them"


def test_fleet_file__new_price__applies_without_a_restart(sale):
    """The input counts as 3 tokens, at $7 per million."""
    sale.quote("llama-mini", Price(7_000_000, 0))
    until(lambda: sale.models()["llama-mini"]["clusters"][0]["inputPrice"] == 7_000_000, "reloaded")
    answer = sale.post(EMBEDDINGS, model="llama-mini", input="a")
    assert sale.receipt(answer.headers["Receipt-Id"])["chargeUsd6"] == str(3 * 7)


@pytest.fixture
def client(sale):
    import anthropic

    with anthropic.Anthropic(
        base_url=sale.shop.gateway.url, api_key=sale.customer.api_key
    ) as found:
        yield found


def message_tokens(sale, message):
    usage = message.usage
    receipt = sale.receipt(message.id.removeprefix("msg_"))
    shown = usage.input_tokens + usage.cache_read_input_tokens, usage.output_tokens
    assert shown == (receipt["inputTokens"], receipt["outputTokens"])
    return shown


@pytest.mark.parametrize("model", CHAT_MODELS)
def test_messages__official_client__is_charged_as_counted(sale, client, model):
    body = {"model": model, "messages": QUESTION, "max_tokens": 3}
    counted = token_counts(sale.direct(CHAT, **body, temperature=0)["usage"])
    whole = client.messages.create(**body, extra_body={"temperature": 0})
    with client.messages.stream(**body, extra_body={"temperature": 0}) as stream:
        streamed = stream.get_final_message()
    for message in (whole, streamed):
        assert message.model == model
        assert message.stop_reason == "max_tokens"
        assert message.content[0].text
        assert message_tokens(sale, message) == counted


def test_messages__tool_use_and_result__make_a_round_trip(sale, client):
    tools = [{"name": "weather", "input_schema": CITY}]
    messages = []

    # Two earlier tool calls serve as examples for the small model.
    for city in ("Rome", "Oslo"):
        use = {"type": "tool_use", "id": city, "name": "weather", "input": {"city": city}}
        messages += [question_and_tool_call(city)[0], {"role": "assistant", "content": [use]}]
    messages.append(question_and_tool_call("Paris")[0])
    body = {"model": "llama-smol", "tools": tools, "messages": messages}
    choice = {"type": "tool", "name": "weather", "disable_parallel_tool_use": True}
    with client.messages.stream(
        **body, max_tokens=40, tool_choice=choice, extra_body={"temperature": 0}
    ) as stream:
        message = stream.get_final_message()
    use = message.content[-1]
    assert message.stop_reason == "tool_use"
    assert use.name == "weather"
    assert [*use.input] == ["city"]

    result = {"type": "tool_result", "tool_use_id": use.id, "content": "20 degrees"}
    messages += [
        {"role": "assistant", "content": message.content},
        {"role": "user", "content": [result]},
    ]
    counted = client.messages.count_tokens(**body).input_tokens
    assert message_tokens(sale, client.messages.create(**body, max_tokens=1))[0] == counted


def test_messages__last_is_the_assistant_s__is_continued(client):
    # Ollama starts a new answer with this model's template.
    model = "llama-smol"
    messages = [*QUESTION, {"role": "assistant", "content": "A rack is a"}]
    body = {"model": model, "messages": messages, "max_tokens": 2, "extra_body": {"temperature": 0}}
    with client.messages.stream(**body) as stream:
        for message in (stream.get_final_message(), client.messages.create(**body)):
            assert message.content[0].text.startswith(" ")


async def read_sales(gateway_setup):
    client = ChainClient(f"http://127.0.0.1:{gateway_setup.anvil.port}", chain_id=LOCAL_CHAIN_ID)
    platform = Platform(client, gateway_setup.deployment)
    reader = SalesReader(
        platform, Directory(client, platform.oracle.address), [gateway_setup.gateway.url]
    )
    found = await reader.read(await newest_block(platform), 1, days=2)
    await client.close()
    return found.sales


def test_sales__plain_and_streamed_answers__equal_their_usage_and_the_chain(sale):
    def sales():
        return asyncio.run(read_sales(sale.shop))

    def sold():
        rows = [row for row in sales().rows if row.model == "llama-smol"]
        return sum(row.input_tokens for row in rows), sum(row.output_tokens for row in rows)

    input_total, output_total = sold()
    for more in ({}, {"stream": True, "stream_options": {"include_usage": True}}):
        answer = sale.post(CHAT, model="llama-smol", messages=QUESTION, max_tokens=9, **more)
        input_tokens, output_tokens = charged_tokens(sale, answer)
        input_total += input_tokens
        output_total += output_tokens

    assert sold() == (input_total, output_total)
    until(lambda: not sales().uncollected_usd6, "the charges collected")
    assert sales().received_usd6 == sale.shop.income()
