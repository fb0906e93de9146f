"""The parts of a payment trace add up to the payment, in exact fractions."""

from fractions import Fraction

import pytest

from rackstream.domain.errors import Incoherent
from rackstream.domain.payments.prices import Price
from rackstream.domain.payments.receipts import NOBODY, Receipt
from rackstream.domain.revenue.payment_trace import ExactTransfer, Part, PaymentTrace, Place
from rackstream.domain.types import Address, ClusterId, Digest

PAYER, GATEWAY = Address("0x" + "7" * 40), Address("0x" + "8" * 40)


def receipt(key: Address) -> Receipt:
    """A receipt for 400 of a payment of 1,000."""
    return Receipt(
        bytes(16), GATEWAY, PAYER, key, 1_000, ClusterId(1), "m", Digest(bytes(32)),
        Digest(bytes(32)), 1, 1, Price(1, 1), 400, 1,
    )  # fmt: skip


def trace_of(key: Address, *parts: Part) -> PaymentTrace:
    transfer = ExactTransfer(Digest(bytes(32)), GATEWAY, 1_000)
    return PaymentTrace(receipt(key), 1, 1, [], parts, transfer)


CHARGE_OF_400_IN_THIRDS = [Part(Place.HOLDER, Fraction(400, 3), who=PAYER)] * 3
CREDIT_OF_600 = Part(Place.CREDIT, Fraction(600), who=PAYER)


def test_payment_trace__x402_payment__includes_its_credit():
    """Of a payment of 1,000, the request used 400 and 600 were credited."""
    document = trace_of(NOBODY, CREDIT_OF_600, *CHARGE_OF_400_IN_THIRDS).to_json()
    assert document["paidUsd6"] == "1000"
    assert sum(Fraction(part["amountUsd6"]) for part in document["parts"]) == 1_000
    assert document["transfer"]["valueUsd6"] == "1000"


def test_payment_trace__voucher__is_the_charge():
    assert trace_of(PAYER, *CHARGE_OF_400_IN_THIRDS).paid_usd6 == 400


@pytest.mark.parametrize(
    ("key", "parts"),
    [
        pytest.param(NOBODY, CHARGE_OF_400_IN_THIRDS, id="x402 without its credit"),
        pytest.param(NOBODY, [CREDIT_OF_600], id="x402 without its charge"),
        pytest.param(PAYER, [CREDIT_OF_600, *CHARGE_OF_400_IN_THIRDS], id="voucher with a credit"),
    ],
)
def test_payment_trace__parts_do_not_add_up__refused(key, parts):
    with pytest.raises(Incoherent):
        trace_of(key, *parts)
