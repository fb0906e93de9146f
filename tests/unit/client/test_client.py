"""The client that needs only a URL and an API key, against a test double of a gateway."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

import pytest

from rackstream.client import Balance, Client
from rackstream.domain.errors import (
    BadApiKey,
    GatewayUnavailable,
    Malformed,
    OfferRefused,
    OutOfRange,
    SpendLimitReached,
)
from rackstream.domain.payments.api_key import ApiKey
from rackstream.domain.types import Address
from tests.unit.client.conftest import KEY, PAYER, TERMS
from tests.unit.client.gateway_double import served

API_KEY = ApiKey(PAYER.address, b"\x02" * 32).text()
OTHER_PAYEE = Address("0x40Fc963A729c542424cD800349a7E4Ecc4896624")


def test_ask__url_and_key_alone__is_answered_and_paid(url, gateway_double):
    """The double charges half of `max_tokens`, or 500 by default."""
    with Client(url, API_KEY, limit_usd="1.50") as client:
        answered = client.ask("What is a rack?")
        assert answered.text == "paid 500"
        assert answered.charge_usd6 == 500
        assert client.ask("And a row?", max_tokens=600).text == "paid 300"
        assert client.channel.terms == TERMS
        assert client.balance() == Balance(
            available_usd6=gateway_double.limit_usd6 - (500 + 300), spent_usd6=500 + 300
        )
    assert gateway_double.best is not None
    assert gateway_double.best.key == KEY.address
    assert API_KEY not in str(gateway_double.headers)
    # One request without payment, for the terms.
    assert gateway_double.statuses == [402, 200, 200]


def test_ask__embedding_model_listed_first__asks_the_chat_model(url, gateway_double):
    gateway_double.models = [{"id": "mini", "kind": "embedding"}, {"id": "m", "kind": "chat"}]
    with Client(url, API_KEY, limit_usd=1) as client:
        client.ask("?")
    assert gateway_double.asked_models[-1] == "m"


@pytest.mark.parametrize("default", [None, "down"])
def test_ask__default_model_is_down__another_still_answers(url, gateway_double, default):
    gateway_double.models = [{"id": "down"}, {"id": "m"}]
    with Client(url, API_KEY, limit_usd=1, model=default) as client:
        assert client.ask("?", model="m").text == "paid 500"


def test_ask__every_model_is_down__gives_the_gateway_s_reason(url, gateway_double):
    gateway_double.models = [{"id": "down"}]
    with (
        Client(url, API_KEY, limit_usd=1) as client,
        pytest.raises(GatewayUnavailable, match="no server for 'down'"),
    ):
        client.ask("?")


def test_ask__earlier_spending__is_not_counted(url, gateway_double):
    """The double charges 500 per request."""
    with Client(url, API_KEY, limit_usd=1) as first:
        first.ask("?")
    with Client(url + "/v1", API_KEY, limit_usd=1) as client:
        assert client.balance().spent_usd6 == 0
        client.ask("?")
        assert client.balance().spent_usd6 == 500


def test_ask__by_many_threads__opens_one_channel(url, gateway_double):
    """The double answers "paid 500". Opening a channel takes one unpaid request."""
    with Client(url, API_KEY, limit_usd="1.50") as client, ThreadPoolExecutor(8) as pool:
        answers = list(pool.map(lambda _: client.ask("?").text, range(16)))
    assert answers == ["paid 500"] * 16
    assert gateway_double.statuses.count(402) == 1


def test_stream__url_and_key_alone__arrives_in_pieces(url, gateway_double):
    """The double streams its answer, "paid 500", in two pieces."""
    with Client(url, API_KEY, limit_usd="1.50") as client:
        assert list(client.stream("?")) == ["paid ", "500"]


def test_openai__chat_completion__is_paid(url, gateway_double):
    """The double answers a paid request with its charge, 500 by default."""
    with Client(url, API_KEY, limit_usd="1.50") as client, client.openai() as openai:
        answer = openai.chat.completions.create(
            model="m", messages=[{"role": "user", "content": "?"}]
        )
    assert answer.choices[0].message.content == "paid 500"


def test_ask__limit_reached__raises_and_promises_no_more(url, gateway_double):
    """A request may cost 1,000 units and is charged 500, so a second one could exceed 1,200."""
    with Client(url, API_KEY, limit_usd="0.0012") as client:
        client.ask("?")
        with pytest.raises(SpendLimitReached):
            client.ask("?")
    assert gateway_double.promised_usd6 <= 1_200


def test_ask__terms_change_later__are_refused(url, gateway_double):
    """The second request exceeds the voucher, so the gateway sends its terms again."""
    with Client(url, API_KEY, limit_usd="1.50") as client:
        client.ask("?")
        gateway_double.offer = replace(TERMS.offer, pay_to=OTHER_PAYEE)
        with pytest.raises(OfferRefused, match="payTo"):
            client.ask("?", max_tokens=200_000)


def test_ask__other_signing_domain__is_refused_before_signing(url, gateway_double):
    gateway_double.offer = replace(TERMS.offer, extra={**TERMS.offer.extra, "name": "USD Coin"})
    with (
        Client(url, API_KEY, limit_usd="1.50") as client,
        pytest.raises(OfferRefused, match="USD Coin"),
    ):
        client.ask("?")
    assert gateway_double.promised_usd6 == 0


@pytest.mark.parametrize("spent_usd6", [0, 700])
def test_ask__key_with_nothing_to_spend_there__says_so(url, gateway_double, spent_usd6):
    gateway_double.spent_usd6 = gateway_double.limit_usd6 = spent_usd6
    with (
        Client(url, API_KEY, limit_usd="1.50") as client,
        pytest.raises(BadApiKey, match="another gateway, was revoked or has spent its limit"),
    ):
        client.ask("?")
    assert gateway_double.statuses == []


def test_ask__gateway_stopped__names_host_and_reason(gateway_double):
    with served(gateway_double) as url:
        pass
    with (
        Client(url, API_KEY, limit_usd=1) as client,
        pytest.raises(GatewayUnavailable, match=r"127\.0\.0\.1: .*refused"),
    ):
        client.ask("?")


@pytest.mark.parametrize(
    ("url", "key", "limit", "error"),
    [
        ("gateway.example", API_KEY, "1.50", Malformed),
        ("https://gateway.example", "sk-other", "1.50", BadApiKey),
        ("https://gateway.example", API_KEY, "1,50", Malformed),
        ("https://gateway.example", API_KEY, "0", OutOfRange),
        ("https://gateway.example", ApiKey(PAYER.address, b"\x01" * 32).text(), 1, BadApiKey),
    ],
    ids=["url", "key", "limit", "nothing", "payers-own-key"],
)
def test_client__invalid_argument__is_refused_at_once(url, key, limit, error):
    with pytest.raises(error):
        Client(url, key, limit_usd=limit)


def test_chat__api_key_alone__asks_the_gateway_for_its_terms(url, gateway_double):
    """The double charges half of the command's default of 256 tokens."""
    environment = {name: value for name, value in os.environ.items() if "RACKSTREAM" not in name}
    chat = [sys.executable, "-m", "rackstream", "client", "chat"]

    result = subprocess.run(
        [*chat, "--gateway", url, "--limit", "1", "?"],
        env=environment | {"RACKSTREAM_CLIENT_API_KEY": API_KEY},
        capture_output=True,
        text=True,
        timeout=60,
    )
    assert result.returncode == 0, result.stderr
    assert result.stdout == "paid 128\n", result.stderr
    assert result.stderr == "charge $0.000128, receipt receipt-1\n"
