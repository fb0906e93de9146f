"""The amounts that a batch requests, and those that its event reports."""

import pytest

from rackstream.base.store.voucher_collections import Due
from rackstream.domain.errors import OutOfRange
from rackstream.domain.payments.vouchers import (
    MAX_PARTS,
    Split,
    Voucher,
    pack_voucher,
)
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import address_bytes
from rackstream.domain.types import Address, ClusterId, Digest, Signature
from rackstream.sell.gateway.vouchers.collector import (
    Bill,
    allocate,
    collected_amounts,
    without_collisions,
)

PAYER, OTHER_PAYER, GATEWAY = (Address("0x" + digit * 40) for digit in "129")
KEY = Address("0x" + "3" * 40)
KEY_WITH_SAME_ENDING = Address("0x" + "4" * 30 + "3" * 10)
"""Another key with the same last 40 bits as KEY."""
FIRST, SECOND = Work(ClusterId(1)), Work(ClusterId(2))
THIRD = Work(ClusterId(2), Digest(bytes([7]) * 32))
SIGNATURE = Signature(bytes([1]) * 64 + bytes([27]))


def due(work: Work, amount: int) -> Due:
    return Due(PAYER, KEY, work, amount, 1_000, 1_000, SIGNATURE)


def bill(
    *parts: tuple[Work, int], promised: int = 1_000, collected: int = 0, key: Address = KEY
) -> Bill:
    return Bill(Voucher(PAYER, key, GATEWAY, promised, SIGNATURE), collected, parts)


def event_entry(payer: Address, key: Address, amount: int) -> int:
    """A word of the event VouchersCollected."""
    tail = int.from_bytes(address_bytes(key)[-5:])
    return int.from_bytes(address_bytes(payer)) << 96 | tail << 56 | amount


# -- filled ---------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("limit", "parts"),
    [
        (0, []),
        (49, [(FIRST, 49)]),
        (50, [(FIRST, 50)]),
        (51, [(FIRST, 50), (SECOND, 1)]),
        (80, [(FIRST, 50), (SECOND, 30)]),
        (10**9, [(FIRST, 50), (SECOND, 30)]),
    ],
)
def test_allocate__limit__fills_due_amounts_in_order(limit, parts):
    assert allocate([due(FIRST, 50), due(SECOND, 30)], limit) == parts


def test_allocate__nothing_due__has_no_part():
    dues = [due(FIRST, 50), due(SECOND, 0), due(THIRD, -3)]
    assert allocate(dues, limit_usd6=100) == [(FIRST, 50)]


def test_allocate__more_works_than_parts__leaves_the_rest():
    dues = [due(Work(ClusterId(number)), 1) for number in range(1, MAX_PARTS + 3)]
    assert len(allocate(dues, limit_usd6=10**6)) == MAX_PARTS


# -- packed ---------------------------------------------------------------------------------------


def test_packed__whole_promise_for_one_work__uses_short_form():
    whole = bill((SECOND, 50), promised=150, collected=100)
    packed = whole.packed({FIRST: 0, SECOND: 1})
    # Header, payer, amount, compact signature and the work's index.
    assert len(packed) == 1 + 20 + 7 + 64 + 1
    assert packed == pack_voucher(whole.voucher, allocation=1)


@pytest.mark.parametrize(
    "asked",
    [
        bill((SECOND, 50), promised=151, collected=100),
        bill((SECOND, 30), (THIRD, 20), promised=150, collected=100),
    ],
    ids=["less than promised", "two works"],
)
def test_packed__part_of_promise_or_several_works__lists_the_parts(asked):
    places = {SECOND: 0, THIRD: 1}
    split = Split(
        collected_usd6=100, parts=[(places[work], amount) for work, amount in asked.parts]
    )
    assert asked.packed(places) == pack_voucher(asked.voucher, split)


def test_packed__nothing_due__is_not_a_voucher():
    with pytest.raises(OutOfRange):
        bill(promised=150, collected=100).packed({})


# -- brought_by -----------------------------------------------------------------------------------


def test_collected_amounts__short_payment__reduces_the_last_parts():
    line = bill((FIRST, 50), (SECOND, 30), (THIRD, 20)).to_json()
    assert collected_amounts([event_entry(PAYER, KEY, amount=60)], [line]) == {
        (PAYER, KEY, FIRST): 50,
        (PAYER, KEY, SECOND): 60 - 50,
    }


def test_collected_amounts__voucher_paid_nothing__is_missing():
    lines = [
        bill((FIRST, 50)).to_json(),
        bill((FIRST, 20), key=OTHER_PAYER).to_json(),
    ]
    assert collected_amounts([event_entry(PAYER, OTHER_PAYER, amount=20)], lines) == {
        (PAYER, OTHER_PAYER, FIRST): 20
    }


def test_collected_amounts__same_key_ending_of_other_payers__are_distinguished():
    mine = bill((FIRST, 50)).to_json()
    other = mine | {"payer": OTHER_PAYER}
    entries = [event_entry(OTHER_PAYER, KEY, amount=7), event_entry(PAYER, KEY, amount=50)]

    assert collected_amounts(entries, [mine, other]) == {
        (PAYER, KEY, FIRST): 50,
        (OTHER_PAYER, KEY, FIRST): 7,
    }


def test_without_collisions__keys_of_one_payer_with_same_ending__keeps_the_first():
    channels = [
        (PAYER, KEY),
        (PAYER, KEY_WITH_SAME_ENDING),
        (OTHER_PAYER, KEY_WITH_SAME_ENDING),
        (PAYER, PAYER),
    ]
    assert without_collisions(channels) == [
        (PAYER, KEY),
        (OTHER_PAYER, KEY_WITH_SAME_ENDING),
        (PAYER, PAYER),
    ]
