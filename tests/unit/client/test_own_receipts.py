"""A customer lists receipts, and accepts only those that the gateway has signed."""

from dataclasses import replace

import httpx
import pytest

from rackstream.client.receipts import receipts
from rackstream.domain.errors import GatewayUnavailable
from rackstream.domain.payments.prices import Price, gateway_domain
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.signatures import Signer
from tests.unit.client.conftest import KEY, PAYER, TERMS

GATEWAY = Signer(b"\x03" * 32)
RECEIPT = Receipt(
    id=bytes(16),
    gateway=GATEWAY.address,
    payer=PAYER.address,
    key=KEY.address,
    promised_usd6=0,
    cluster_id=1,
    model="model",
    request_hash=bytes(32),
    answer_hash=bytes(32),
    input_tokens=1,
    output_tokens=1,
    price=Price(1, 1),
    charge_usd6=1,
    served_at=1,
)


def signed(receipt, signer=GATEWAY):
    message = receipt.message(gateway_domain(TERMS.chain_id, TERMS.payments))
    return {"receipt": receipt.to_json(), "signature": to_hex(signer.sign(message.digest))}


def receipts_from_pages(*entries):
    """List the receipts of a gateway that has one entry on each page."""

    def gateway(request):
        number = int(request.url.params.get("before", 0))
        following = str(number + 1) if entries[number + 1 :] else None
        return httpx.Response(200, json={"receipts": [entries[number]], "next": following})

    terms = replace(TERMS, gateway=GATEWAY.address)
    with httpx.Client(transport=httpx.MockTransport(gateway), base_url="http://gateway") as http:
        return [own.receipt for own in receipts(http, terms, KEY, PAYER.address)]


def test_receipts__several_pages__lists_all():
    older = replace(RECEIPT, id=b"1" * 16)

    assert receipts_from_pages(signed(RECEIPT), signed(older)) == [RECEIPT, older]


@pytest.mark.parametrize(
    "entry",
    [
        signed(RECEIPT, signer=KEY),
        signed(RECEIPT) | {"receipt": replace(RECEIPT, charge_usd6=0).to_json()},
        signed(RECEIPT) | {"batch": 7},
        None,
    ],
    ids=["another signer", "changed charge", "malformed batch", "no object"],
)
def test_receipts__invalid_entry__is_refused(entry):
    with pytest.raises(GatewayUnavailable, match="invalid receipts"):
        receipts_from_pages(entry)
