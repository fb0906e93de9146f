"""OpenAI's client with the paying transports, against a test double of a gateway."""

import asyncio
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace
from typing import Any

import httpx
import openai
import pytest

from rackstream.base.clock import SystemClock
from rackstream.client.transport import AsyncPayingTransport, PayingTransport
from rackstream.client.voucher_channel import Terms, VoucherChannel
from rackstream.domain.errors import GatewayUnavailable, Malformed, OfferRefused, SpendLimitReached
from rackstream.domain.payments.vouchers import Voucher
from rackstream.domain.signing.signatures import Signer
from tests.unit.client.conftest import KEY, PAYER, TERMS, voucher_channel

MAX_PRICE = 1_000
CHARGE = MAX_PRICE // 2
OPENAI_API_KEY = "sk-other"
QUESTION: list[Any] = [{"role": "user", "content": "?"}]


@contextmanager
def paying_client(url: str, promised: VoucherChannel) -> Iterator[openai.OpenAI]:
    with httpx.Client(transport=PayingTransport(url, promised)) as http:
        # OpenAI's type annotation names httpx's successor; clients of httpx work as well.
        given: Any = http
        yield openai.OpenAI(base_url=f"{url}/v1", api_key=OPENAI_API_KEY, http_client=given)


def ask(client: openai.OpenAI, max_price: int = MAX_PRICE) -> str:
    """Send a request. The double uses `max_tokens` as the maximum price, and charges half of it."""
    answer = client.chat.completions.create(model="m", messages=QUESTION, max_tokens=max_price)
    return answer.choices[0].message.content or ""


def test_request__first_of_a_channel__promises_a_step_in_advance(url, gateway_double):
    """Each request needs a new voucher, which is one unit higher than the last."""
    with paying_client(url, voucher_channel(step_usd6=10_000)) as client:
        assert [ask(client) for _ in range(5)] == [f"paid {CHARGE}"] * 5

    assert gateway_double.statuses == [200] * 5
    assert gateway_double.calls[0] == (f"/v1/channels/{PAYER.address}/{KEY.address}", 200)
    assert gateway_double.promised_usd6 == 10_005
    assert gateway_double.spent_usd6 == 5 * CHARGE
    assert sorted(gateway_double.used) == [10_001, 10_002, 10_003, 10_004, 10_005]


def test_request__above_the_promise__is_sent_again_with_needed_amount_and_step(url, gateway_double):
    """The double charges half of a request's maximum price."""
    with paying_client(url, voucher_channel(step_usd6=1_500)) as client:
        assert ask(client, max_price=1_000) == "paid 500"
        assert ask(client, max_price=4_000) == "paid 2000"
    assert gateway_double.statuses == [200, 402, 200]
    assert gateway_double.promised_usd6 == 500 + 4_000 + 1_500


def test_request__without_step__promises_exactly_the_needed_amount(url, gateway_double):
    with paying_client(url, voucher_channel(step_usd6=0)) as client:
        for spent in (0, CHARGE, 2 * CHARGE):
            ask(client)
            assert gateway_double.promised_usd6 == spent + MAX_PRICE
    assert gateway_double.statuses == [402, 200] * 3


def test_request__with_another_services_key__does_not_send_it(url, gateway_double):
    with paying_client(url, voucher_channel()) as client:
        ask(client)
    assert all(OPENAI_API_KEY not in str(headers) for headers in gateway_double.headers)


def test_request__get_or_other_host__is_sent_unpaid(url, gateway_double):
    with paying_client(url, voucher_channel()) as client:
        client.models.list()
    elsewhere = PayingTransport("http://other.example", voucher_channel())
    with httpx.Client(transport=elsewhere) as http:
        answer = http.post(f"{url}/v1/chat/completions", json={"model": "m"})
    assert answer.status_code == 402
    assert all("payment-signature" not in headers for headers in gateway_double.headers)


def test_paying_transport__stream_then_plain_answer__passes_on_pieces_and_receipt(
    url, gateway_double
):
    """Without a step, each request is first answered with 402 and then paid."""
    with paying_client(url, voucher_channel(step_usd6=0)) as client:
        events = client.chat.completions.create(model="m", messages=QUESTION, stream=True)
        assert [event.choices[0].delta.content for event in events] == ["paid ", str(CHARGE)]
        raw = client.chat.completions.with_raw_response.create(model="m", messages=QUESTION)
    assert raw.headers["receipt-id"] == "receipt-1"
    assert gateway_double.statuses == [402, 200, 402, 200]


async def test_requests__concurrent_tasks__are_all_served_and_promised_once(url, gateway_double):
    """The double takes `max_tokens` as the maximum price, and charges half of it."""
    transport = AsyncPayingTransport(url, voucher_channel(step_usd6=0))
    async with httpx.AsyncClient(transport=transport) as http:
        given: Any = http
        client = openai.AsyncOpenAI(base_url=f"{url}/v1", api_key="-", http_client=given)

        async def ask_async(price: int) -> str | None:
            answer = await client.chat.completions.create(
                model="m", messages=QUESTION, max_tokens=price
            )
            return answer.choices[0].message.content

        prices = [1_000 + 100 * (number % 7) for number in range(60)]
        answers = await asyncio.gather(*(ask_async(price) for price in prices))

        # One streamed request follows, which may cost MAX_PRICE and is charged CHARGE.
        stream = await client.chat.completions.create(model="m", messages=QUESTION, stream=True)
        assert [event.choices[0].delta.content async for event in stream] == ["paid ", str(CHARGE)]
    assert answers == [f"paid {price // 2}" for price in prices]
    assert gateway_double.spent_usd6 == sum(price // 2 for price in prices) + CHARGE
    assert gateway_double.promised_usd6 <= sum(prices) + MAX_PRICE
    assert gateway_double.held_usd6 == 0


def test_requests__concurrent_threads__are_all_served(url, gateway_double):
    with (
        paying_client(url, voucher_channel(step_usd6=2_000)) as client,
        ThreadPoolExecutor(16) as pool,
    ):
        answers = list(pool.map(lambda _: ask(client), range(64)))
    assert answers == [f"paid {CHARGE}"] * 64
    assert gateway_double.spent_usd6 == 64 * CHARGE


def test_limit__reached__raises_before_signing(url, gateway_double):
    with paying_client(url, voucher_channel(limit_usd6=2_300, step_usd6=100_000)) as client:
        for _ in range(3):
            ask(client)
        sent = len(gateway_double.calls)
        promised = gateway_double.promised_usd6
        with pytest.raises(SpendLimitReached) as refused:
            ask(client)
    # 1,500 is spent, and another request may cost 1,000.
    assert refused.value.value == 3 * CHARGE + MAX_PRICE
    assert refused.value.limit == 2_300

    # The request was tried once, with the smallest raise of the voucher: one unit.
    assert len(gateway_double.calls) == sent + 1
    assert gateway_double.promised_usd6 == promised + 1 <= 2_300


def test_limit__used_completely__is_promised_exactly(url, gateway_double):
    """Each request may cost 1,000, and is charged 500."""
    with paying_client(url, voucher_channel(limit_usd6=1_500, step_usd6=0)) as client:
        assert [ask(client), ask(client)] == [f"paid {CHARGE}"] * 2
        assert gateway_double.promised_usd6 == 1_500
        sent = len(gateway_double.calls)
        with pytest.raises(SpendLimitReached) as refused:
            ask(client, max_price=1)
    assert refused.value.value == 1_500 + 1
    assert refused.value.limit == 1_500
    assert len(gateway_double.calls) == sent


def test_request__after_a_collection__uses_a_new_amount(url, gateway_double):
    with paying_client(url, voucher_channel(step_usd6=5_000)) as client:
        ask(client)
        gateway_double.collect()
        ask(client)
        assert gateway_double.statuses == [200, 200]
        # Another client of the channel has signed a higher voucher in the meantime.
        gateway_double.best = voucher(usd6=5_010)
        gateway_double.collect()
        assert ask(client) == f"paid {CHARGE}"
    assert gateway_double.statuses == [200, 200, 402, 200]


def test_limit__of_one_request__is_respected(url, gateway_double):
    """The double charges half of a request's maximum price."""
    with paying_client(url, voucher_channel(step_usd6=0, most_usd6=999)) as client:
        with pytest.raises(SpendLimitReached):
            ask(client, max_price=1_000)
        assert ask(client, max_price=999) == f"paid {999 // 2}"
    assert gateway_double.promised_usd6 == 999


def test_limit__of_the_session_key__is_respected(url, gateway_double):
    """Each request may cost 1,000, and is charged 500. The third would need 2,000."""
    gateway_double.limit_usd6 = 1_700
    with paying_client(url, voucher_channel(step_usd6=100_000)) as client:
        ask(client)
        ask(client)
        with pytest.raises(SpendLimitReached, match=r"the key's limit of .*: use another key"):
            ask(client)
    assert 1_500 <= gateway_double.promised_usd6 <= 1_700


def test_channel__with_unused_promise__continues_from_it(url, gateway_double):
    """Each of the two requests raises the promise by one unit."""
    with paying_client(url, voucher_channel(step_usd6=5_000)) as client:
        ask(client)
    with paying_client(url, voucher_channel(step_usd6=5_000)) as client:
        ask(client)
    assert gateway_double.promised_usd6 == 5_000 + 2
    assert gateway_double.statuses == [200, 200]


def test_channel__unspent_promise_above_the_new_limit__is_not_opened(url, gateway_double):
    """The first client promises its step plus one unit."""
    with paying_client(url, voucher_channel(step_usd6=5_000)) as client:
        ask(client)
    with (
        paying_client(url, voucher_channel(limit_usd6=4_000)) as client,
        pytest.raises(SpendLimitReached) as refused,
    ):
        ask(client)
    assert refused.value.value == 5_000 + 1 - CHARGE
    assert refused.value.limit == 4_000


def voucher(usd6: int, signer: Signer = KEY, terms: Terms = TERMS) -> Voucher:
    return Voucher.signed(terms.domain, signer, PAYER.address, TERMS.gateway, usd6)


@pytest.mark.parametrize(
    "shown_voucher",
    [
        None,
        voucher(usd6=4_999),
        voucher(usd6=5_000, signer=PAYER),
        voucher(usd6=5_000, terms=replace(TERMS, payments=TERMS.gateway)),
    ],
    ids=["none", "too low", "another signer", "another contract"],
)
def test_channel__spent_without_voucher__is_rejected(url, gateway_double, shown_voucher):
    gateway_double.spent_usd6 = 5_000
    gateway_double.best = shown_voucher

    with paying_client(url, voucher_channel()) as client, pytest.raises(OfferRefused):
        ask(client)

    assert gateway_double.statuses == []


def test_channel__spent_amount_known_to_caller__needs_no_voucher(url, gateway_double):
    """The voucher covers the spent amount, one step, and one unit that makes it new."""
    gateway_double.spent_usd6 = 5_000
    with paying_client(url, voucher_channel(known_spent_usd6=5_000, step_usd6=1_000)) as client:
        assert ask(client) == f"paid {CHARGE}"
    assert gateway_double.promised_usd6 == 5_000 + 1_000 + 1


def test_channel__state_not_returned__is_unavailable(url, gateway_double):
    gateway_double.channel_status = 503
    with (
        paying_client(url, voucher_channel()) as client,
        pytest.raises(GatewayUnavailable, match="503"),
    ):
        ask(client)
    gateway_double.channel_status = 200
    with paying_client(url, voucher_channel()) as client:
        assert ask(client) == f"paid {CHARGE}"


@pytest.mark.parametrize(
    ("change", "named"),
    [
        ({"network": "eip155:1"}, "network"),
        ({"asset": TERMS.gateway}, "asset"),
        ({"pay_to": TERMS.gateway}, "payTo"),
        ({"extra": {"gateway": PAYER.address}}, "extra.gateway"),
        ({"extra": {"gateway": TERMS.gateway, "name": "x"}}, "extra.name"),
        ({"scheme": "exact"}, "does not accept vouchers"),
    ],
)
def test_offer__other_terms__is_not_signed(url, gateway_double, change, named):
    gateway_double.offer = replace(TERMS.offer, **change)
    gateway_double.refuses = True
    with (
        paying_client(url, voucher_channel(step_usd6=10_000)) as client,
        pytest.raises(OfferRefused, match=named),
    ):
        ask(client)
    assert gateway_double.statuses == [402]
    assert gateway_double.promised_usd6 == 10_000 + 1  # only the first voucher


def test_offer__gateway_asks_one_unit_too_much__is_not_signed(url, gateway_double):
    """A gateway may ask for the request's voucher plus the request's price, and no more."""
    with paying_client(url, voucher_channel(step_usd6=1_000)) as client:
        ask(client)
        promised = gateway_double.promised_usd6
        price = 1_000
        next_voucher = promised + 1
        honest_demand = gateway_double.spent_usd6 + price
        allowed_demand = next_voucher + price
        gateway_double.overcharge_usd6 = allowed_demand - honest_demand + 1
        with pytest.raises(OfferRefused, match="asks for"):
            ask(client)
        assert gateway_double.promised_usd6 == next_voucher
        assert ask(client) == f"paid {CHARGE}"


def test_gateway__raises_its_demand_each_time__gets_five_attempts(url, gateway_double):
    """The gateway serves nothing. Each of four retries promises one more price and step."""
    gateway_double.refuses = gateway_double.is_greedy = True
    with (
        paying_client(url, voucher_channel(step_usd6=100)) as client,
        pytest.raises(openai.APIStatusError, match="does not cover"),
    ):
        ask(client, max_price=1_000)
    assert gateway_double.statuses == [402] * 5
    assert gateway_double.promised_usd6 == (100 + 1) + 4 * (1_000 + 100)


def test_rejection__without_higher_amount__is_returned(url, gateway_double):
    gateway_double.refuses = True
    gateway_double.says_how_much = False
    with (
        paying_client(url, voucher_channel()) as client,
        pytest.raises(openai.APIStatusError) as refused,
    ):
        ask(client)
    assert refused.value.status_code == 402
    assert gateway_double.statuses == [402]


def test_offer__invalid_amount__is_rejected(url, gateway_double):
    gateway_double.refuses = True
    gateway_double.overcharge_usd6 = -(10**9)
    with (
        paying_client(url, voucher_channel()) as client,
        pytest.raises(Malformed, match="cumulativeUsd6"),
    ):
        ask(client)


def lock_request(cover: int, seconds: int = 3_600) -> dict[str, Any]:
    return {"cumulativeUsd6": str(cover), "until": SystemClock().now() + seconds}


def test_lock__requested__is_signed_once_with_the_voucher(url, gateway_double):
    gateway_double.lock = lock_request(cover=5_000)
    with paying_client(url, voucher_channel(limit_usd6=10_000, step_usd6=3_000)) as client:
        assert [ask(client) for _ in range(3)] == [f"paid {CHARGE}"] * 3

    assert gateway_double.statuses == [402, 200, 200, 200]
    (signed,) = gateway_double.locked
    assert signed.cover_usd6 == 5_000
    assert signed.until == gateway_double.lock["until"]


def test_lock__above_the_limit__is_signed_up_to_it(url, gateway_double):
    gateway_double.lock = lock_request(cover=10_001)
    with (
        paying_client(url, voucher_channel(limit_usd6=10_000, step_usd6=3_000)) as client,
        pytest.raises(SpendLimitReached),
    ):
        ask(client)
    assert [signed.cover_usd6 for signed in gateway_double.locked] == [10_000]


@pytest.mark.parametrize(
    ("lock_terms", "error"),
    [
        pytest.param(
            lock_request(cover=5_000, seconds=2 * 86_400), OfferRefused, id="more than a day"
        ),
        pytest.param({"cumulativeUsd6": "1"}, Malformed, id="no end"),
        pytest.param({"cumulativeUsd6": "-1", "until": 1}, Malformed, id="no amount"),
        pytest.param("all", Malformed, id="no lock"),
    ],
)
def test_lock__invalid_terms__is_not_signed(url, gateway_double, lock_terms, error):
    gateway_double.offer = replace(TERMS.offer, extra={**TERMS.offer.extra, "lock": lock_terms})
    gateway_double.refuses = True
    with paying_client(url, voucher_channel(step_usd6=3_000)) as client, pytest.raises(error):
        ask(client)
    assert gateway_double.locked == []
