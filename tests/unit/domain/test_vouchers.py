"""Vouchers off chain; `tests/unit/contracts/payments/test_packing.py` tests them on chain."""

from dataclasses import replace

import pytest

from rackstream.domain.errors import BadSignature, Malformed, OutOfRange
from rackstream.domain.payments.vouchers import (
    MAX_PARTS,
    MAX_USD6,
    Lock,
    SessionAuthorization,
    Split,
    Voucher,
    pack_voucher,
    payments_domain,
    voucher_message,
)
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address, Signature
from tests.support.contracts.account_vouchers import account_voucher_message

PAYMENTS = Address("0x5FbDB2315678afecb367f032d93F642f64180aa3")
GATEWAY = Address("0x15d34AAf54267DB7D7c367839AAf71A00a2C6A65")
PAYER = Signer(b"\x01" * 32)
KEY = Signer(b"\x02" * 32)
DOMAIN = payments_domain(31337, PAYMENTS)
VOUCHER = Voucher.signed(DOMAIN, KEY, PAYER.address, GATEWAY, 1_000)


def test_voucher__parsed_from_its_payload__is_the_same():
    payload = VOUCHER.payload()
    assert payload["cumulativeUsd6"] == "1000"
    back = Voucher.from_payload(payload, GATEWAY)
    assert back == VOUCHER
    back.require_signed(DOMAIN)  # Does not raise.


@pytest.mark.parametrize(
    ("field", "value"),
    [
        ("payer", "0x12"),
        ("payer", None),
        ("key", PAYMENTS[:-1]),
        ("cumulativeUsd6", "-1"),
        ("cumulativeUsd6", "1.5"),
        ("cumulativeUsd6", True),
        ("signature", "0x" + "00" * 64),
        ("signature", 5),
    ],
)
def test_from_payload__malformed_field__is_refused_by_name(field, value):
    with pytest.raises(Malformed, match=field):
        Voucher.from_payload({**VOUCHER.payload(), field: value}, GATEWAY)


def test_from_payload__not_an_object__is_refused():
    with pytest.raises(Malformed, match="payload"):
        Voucher.from_payload([], GATEWAY)


def test_from_payload__more_than_a_channel_holds__is_refused():
    payload = VOUCHER.payload()
    Voucher.from_payload({**payload, "cumulativeUsd6": str(MAX_USD6)}, GATEWAY)
    with pytest.raises(OutOfRange, match="cumulativeUsd6"):
        Voucher.from_payload({**payload, "cumulativeUsd6": str(MAX_USD6 + 1)}, GATEWAY)


@pytest.mark.parametrize("amount", [-1, MAX_USD6 + 1])
def test_signed__more_or_less_than_a_channel_holds__is_refused(amount):
    with pytest.raises(OutOfRange, match="cumulativeUsd6"):
        Voucher.signed(DOMAIN, KEY, PAYER.address, GATEWAY, amount)


def test_require_signed__for_another_chain_or_contract__is_refused():
    for domain in (
        payments_domain(chain_id=1, inference_payments=PAYMENTS),
        payments_domain(chain_id=31337, inference_payments=GATEWAY),
    ):
        with pytest.raises(BadSignature, match=f"not by {KEY.address}"):
            VOUCHER.require_signed(domain)


def test_require_signed__another_amount_payer_or_gateway__is_refused():
    changed = (
        replace(VOUCHER, cumulative_usd6=VOUCHER.cumulative_usd6 + 1),
        replace(VOUCHER, payer=KEY.address),
        replace(VOUCHER, gateway=PAYMENTS),
    )
    for voucher in changed:
        with pytest.raises(BadSignature, match=f"not by {KEY.address}"):
            voucher.require_signed(DOMAIN)


def test_messages__of_a_key_and_of_a_contract__differ():
    fields = (DOMAIN, PAYER.address, GATEWAY, 7)
    assert voucher_message(*fields).digest != account_voucher_message(*fields).digest


def test_session__typed_data__has_its_fields_in_order():
    session = SessionAuthorization(
        PAYER.address, KEY.address, GATEWAY, limit_usd6=5, expires_at=6, nonce=7, deadline=8
    )
    shown = session.message(DOMAIN).typed_data()
    assert shown["message"] == {
        "payer": PAYER.address,
        "key": KEY.address,
        "gateway": GATEWAY,
        "limitUsd6": 5,
        "expiresAt": 6,
        "nonce": 7,
        "deadline": 8,
    }


def test_pack_voucher__single_cluster__has_the_documented_size():
    assert len(pack_voucher(VOUCHER, allocation=0)) == 93


@pytest.mark.parametrize("place", [-1, 256])
def test_pack_voucher__position_above_a_byte__is_refused(place):
    with pytest.raises(OutOfRange, match="index into the batch"):
        pack_voucher(VOUCHER, place)
    with pytest.raises(OutOfRange, match="index into the batch"):
        pack_voucher(VOUCHER, Split(collected_usd6=0, parts=[(place, 1)]))


@pytest.mark.parametrize("parts", [0, MAX_PARTS + 1])
def test_pack_voucher__no_parts_or_too_many__is_refused(parts):
    with pytest.raises(OutOfRange, match="cluster and model pairs"):
        pack_voucher(VOUCHER, Split(collected_usd6=0, parts=[(0, 1)] * parts))


def test_pack_voucher__amounts_beyond_seven_bytes__are_refused():
    for split in (
        Split(collected_usd6=MAX_USD6 + 1, parts=[(0, 1)]),
        Split(collected_usd6=0, parts=[(0, MAX_USD6 + 1)]),
        Split(collected_usd6=-1, parts=[(0, 1)]),
    ):
        with pytest.raises(OutOfRange, match=str(MAX_USD6)):
            pack_voucher(VOUCHER, split)


@pytest.mark.parametrize(
    "signature",
    [
        pytest.param(VOUCHER.signature[:64], id="no v"),
        pytest.param(VOUCHER.signature[:64] + b"\x00", id="v is 0"),
        pytest.param(VOUCHER.signature[:32] + b"\xff" * 32 + b"\x1b", id="high s"),
    ],
)
def test_pack_voucher__unpackable_signature__is_refused(signature):
    voucher = Voucher(PAYER.address, KEY.address, GATEWAY, 1_000, Signature(signature))
    with pytest.raises(BadSignature, match="low s"):
        pack_voucher(voucher, allocation=0)


LOCK = Lock.signed(DOMAIN, KEY, PAYER.address, GATEWAY, 2_000, 1_700_000_000)


def test_lock__parsed_from_its_payload__is_the_same():
    payload = VOUCHER.payload() | {"lock": LOCK.payload()}
    back = Lock.from_payload(payload, VOUCHER)
    assert back == LOCK
    back.require_signed(DOMAIN)  # Does not raise.
    assert Lock.from_payload(VOUCHER.payload(), VOUCHER) is None


@pytest.mark.parametrize(
    "changes", [{"cover_usd6": 2_001}, {"until": 1_700_000_001}, {"payer": GATEWAY}], ids=str
)
def test_lock__changed_after_signing__is_refused(changes):
    with pytest.raises(BadSignature):
        replace(LOCK, **changes).require_signed(DOMAIN)


@pytest.mark.parametrize(
    ("changes", "error"),
    [
        ({"coverUsd6": str(MAX_USD6 + 1)}, OutOfRange),
        ({"until": None}, Malformed),
        ({"signature": "0x00"}, Malformed),
    ],
    ids=str,
)
def test_lock__malformed__is_refused(changes, error):
    payload = {"lock": LOCK.payload() | changes}
    with pytest.raises(error):
        Lock.from_payload(payload, VOUCHER)


def test_lock__not_an_object__is_refused():
    with pytest.raises(Malformed):
        Lock.from_payload({"lock": "all"}, VOUCHER)


def test_lock__of_more_than_a_channel_holds__is_not_signed():
    with pytest.raises(OutOfRange):
        Lock.signed(DOMAIN, KEY, PAYER.address, GATEWAY, MAX_USD6 + 1, 1)
