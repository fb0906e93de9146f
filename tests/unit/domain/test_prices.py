"""Charges compared with exact fractions; signed quotes and receipts."""

from dataclasses import replace
from fractions import Fraction
from math import ceil, floor

import pytest
from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.errors import Incoherent, Malformed, OutOfRange
from rackstream.domain.payments.prices import Price, Quote, SignedQuote, gateway_domain
from rackstream.domain.payments.receipts import Receipt, parse_receipt_id
from rackstream.domain.payments.work import NO_MODEL, model_id_of
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address, ClusterId, Digest

DOMAIN = gateway_domain(31_337, Address("0x" + "11" * 20))
OPERATOR = Signer(b"\x07" * 32)
QUOTE = Quote(ClusterId(3), "tiny", Price(200, 800), Price(400, 1_600), 5, 10)
RECEIPT = Receipt(
    id=b"\x01" * 16,
    gateway=OPERATOR.address,
    payer=Address("0x" + "22" * 20),
    key=Address("0x" + "33" * 20),
    promised_usd6=2**55,
    cluster_id=ClusterId(3),
    model="tiny",
    request_hash=Digest(b"\x04" * 32),
    answer_hash=Digest(b"\x05" * 32),
    input_tokens=10,
    output_tokens=20,
    price=Price(200_000, 800_000),
    charge_usd6=18,
    served_at=1_700_000_000,
)

tokens = st.integers(0, 2**32)
prices = st.integers(0, 10**12)


@pytest.mark.property
@given(tokens, tokens, prices, prices)
def test_charge__any_tokens__is_rounded_up_once(input_tokens, output_tokens, input_, output):
    exact = Fraction(input_tokens * input_, 10**6) + Fraction(output_tokens * output, 10**6)
    assert Price(input_, output).charge_up_usd6(input_tokens, output_tokens) == ceil(exact)


@pytest.mark.property
@given(st.integers(-10, 20_000), prices, prices)
def test_price_at__any_load__is_linear_rounded_down(load, low, more):
    quote = Quote(
        ClusterId(1),
        "m",
        floor=Price(low, 0),
        ceiling=Price(low + more, 0),
        valid_from=0,
        valid_until=1,
    )
    share = Fraction(min(max(load, 0), 10_000), 10_000)
    assert quote.price_at(load).input == low + floor(more * share)


def test_quote__floor_above_ceiling__refused():
    with pytest.raises(Incoherent):
        replace(QUOTE, floor=Price(input=QUOTE.ceiling.input + 1, output=0))


def test_signed_quote__another_signer_or_changed__refused():
    signature = OPERATOR.sign(QUOTE.message(DOMAIN).digest)
    signed = SignedQuote(QUOTE, OPERATOR.address, signature)
    signed.require_signed(DOMAIN)  # Does not raise.
    assert SignedQuote.from_json(signed.to_json()) == signed
    for other in (
        replace(signed, operator=RECEIPT.payer),
        replace(signed, quote=replace(QUOTE, valid_until=QUOTE.valid_until + 1)),
    ):
        with pytest.raises(Incoherent):
            other.require_signed(DOMAIN)


def test_quote__with_model_owner__has_the_models_id():
    owned = replace(QUOTE, model_owner=RECEIPT.payer)

    assert owned.work == (QUOTE.cluster_id, model_id_of(RECEIPT.payer, "tiny"))
    assert QUOTE.work == (QUOTE.cluster_id, NO_MODEL)


def test_signed_quote__with_model_owner__the_json_and_the_signature_cover_the_owner():
    owner = RECEIPT.payer
    quote = replace(QUOTE, model_owner=owner)
    signed = SignedQuote(quote, OPERATOR.address, OPERATOR.sign(quote.message(DOMAIN).digest))
    signed.require_signed(DOMAIN)  # Does not raise.
    assert SignedQuote.from_json(signed.to_json()) == signed

    with pytest.raises(Incoherent):
        replace(signed, quote=QUOTE).require_signed(DOMAIN)


def test_quote__above_a_million_dollars_per_million_tokens__is_refused():
    def parse(usd6):
        signature = OPERATOR.sign(QUOTE.message(DOMAIN).digest)
        data = SignedQuote(QUOTE, OPERATOR.address, signature).to_json()
        return SignedQuote.from_json(data | {"inputCeiling": usd6})

    parse(1_000_000 * 10**6)
    with pytest.raises(OutOfRange):
        parse(1_000_000 * 10**6 + 1)


def test_receipt__output_of_to_json__is_the_same():
    assert Receipt.from_json(RECEIPT.to_json()) == RECEIPT


@pytest.mark.parametrize(
    "change",
    [
        {"id": b"\x02" * 16},
        {"key": RECEIPT.payer},
        {"promised_usd6": 1},
        {"cluster_id": ClusterId(4)},
        {"model": "tina"},
        {"answer_hash": RECEIPT.request_hash},
        {"input_tokens": 11},
        {"output_tokens": 21},
        {"price": Price(200_000, 800_001)},
        {"charge_usd6": 19},
        {"served_at": 0},
    ],
)
def test_receipt__any_changed_field__is_another_leaf(change):
    other = replace(RECEIPT, **change)
    assert other.message(DOMAIN).struct_hash != RECEIPT.message(DOMAIN).struct_hash


@pytest.mark.parametrize(
    ("field", "bits"),
    [("promisedUsd6", 56), ("chargeUsd6", 56), ("servedAt", 40), ("inputTokens", 32)],
)
def test_receipt__number__may_fill_its_signed_width_and_no_more(field, bits):
    Receipt.from_json(RECEIPT.to_json() | {field: str(2**bits - 1)})
    with pytest.raises(OutOfRange, match=field):
        Receipt.from_json(RECEIPT.to_json() | {field: str(2**bits)})


@pytest.mark.parametrize(
    ("field", "value", "error"),
    [
        ("id", "zz", Malformed),
        ("servedAt", -1, OutOfRange),
        ("model", "m" * 129, Malformed),
        ("payer", "0x12", Malformed),
    ],
)
def test_receipt__invalid_field__refused(field, value, error):
    with pytest.raises(error):
        Receipt.from_json(RECEIPT.to_json() | {field: value})


@pytest.mark.parametrize("text", [None, "", "00" * 15, "0x" + "00" * 15, "00" * 17])
def test_parse_receipt_id__not_sixteen_bytes__refused(text):
    with pytest.raises(Malformed):
        parse_receipt_id(text)


def test_require_signed__cached_price__is_signed_and_only_present_if_set():
    quote = replace(QUOTE, cached_input=0)
    signed = SignedQuote(quote, OPERATOR.address, OPERATOR.sign(quote.message(DOMAIN).digest))
    SignedQuote.from_json(signed.to_json()).require_signed(DOMAIN)
    for other in (None, 1):
        with pytest.raises(Incoherent):
            replace(signed, quote=replace(quote, cached_input=other)).require_signed(DOMAIN)
    assert "cachedInput" not in replace(signed, quote=QUOTE).to_json()


def test_quote__cached_price_above_the_floor__refused():
    with pytest.raises(Incoherent):
        replace(QUOTE, cached_input=QUOTE.floor.input + 1)


def test_with_cached_down__some_tokens_cached__is_the_average_rounded_down():
    assert Price(200, 800).with_cached_down(
        input_tokens=3, cached_tokens=2, cached_price=10
    ) == Price((200 + 2 * 10) // 3, 800)
    assert Price(200, 800).with_cached_down(
        input_tokens=0, cached_tokens=0, cached_price=10
    ) == Price(200, 800)
