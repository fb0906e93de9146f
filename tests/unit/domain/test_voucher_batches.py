"""Decoding of collected voucher batches from calldata and events."""

import pytest

from rackstream.domain.errors import Malformed
from rackstream.domain.payments.voucher_batches import PackedVoucher, breakdown_of, unpack_vouchers
from rackstream.domain.payments.vouchers import (
    Split,
    Voucher,
    pack_voucher,
    payments_domain,
)
from rackstream.domain.payments.work import Work
from rackstream.domain.signing.codec import address_bytes
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address, ClusterId, Digest
from tests.support.contracts.account_vouchers import pack_account_voucher

DOMAIN = payments_domain(31337, Address("0x" + "9" * 40))
GATEWAY, WALLET = Address("0x" + "8" * 40), Address("0x" + "7" * 40)
PAYER, KEY = Signer(bytes([1] * 32)), Signer(bytes([2] * 32))
WORKS = [Work(ClusterId(4)), Work(ClusterId(6), Digest(b"\x01" * 32))]
SPLIT = Split(100, [(0, 30), (1, 50)])


def voucher(signer: Signer = KEY, cumulative_usd6: int = 180) -> Voucher:
    return Voucher.signed(DOMAIN, signer, PAYER.address, GATEWAY, cumulative_usd6)


def entry(payer: Address, key: Address, amount: int) -> int:
    tail = int.from_bytes(address_bytes(key)) & 2**40 - 1
    return int.from_bytes(address_bytes(payer)) << 96 | tail << 56 | amount


def test_unpack_vouchers__each_kind__equals_the_packed_ones():
    batch = (
        pack_voucher(voucher(PAYER, cumulative_usd6=180), allocation=1)
        + pack_voucher(voucher(KEY, cumulative_usd6=180), SPLIT)
        + pack_account_voucher(WALLET, cumulative_usd6=77, signature=b"any words", allocation=0)
    )
    assert unpack_vouchers(batch, DOMAIN, GATEWAY) == [
        PackedVoucher(PAYER.address, PAYER.address, cumulative_usd6=180, allocation=1),
        PackedVoucher(PAYER.address, KEY.address, cumulative_usd6=180, allocation=SPLIT),
        PackedVoucher(WALLET, WALLET, cumulative_usd6=77, allocation=0),
    ]


def test_unpack_vouchers__signed_for_another_gateway__has_another_key():
    (read,) = unpack_vouchers(pack_voucher(voucher(), allocation=0), DOMAIN, WALLET)
    assert read.key not in (KEY.address, None)


def test_unpack_vouchers__invalid_signature__has_no_key():
    packed = pack_voucher(voucher(), allocation=0)
    (read,) = unpack_vouchers(packed[:28] + bytes(64) + packed[92:], DOMAIN, GATEWAY)
    assert read.key is None


def test_unpack_vouchers__truncated__refused():
    with pytest.raises(Malformed):
        unpack_vouchers(pack_voucher(voucher(), allocation=0)[:-1], DOMAIN, GATEWAY)


def test_breakdown_of__split_voucher_short_of_money__fills_parts_in_order():
    """The split voucher asks for 30 and 50, but gets only 45. Results end in (asked, collected)."""
    split = Split(100, [(0, 30), (1, 50)])  # After the first 100: 30 for work 0, 50 for work 1.
    vouchers = [
        PackedVoucher(PAYER.address, PAYER.address, cumulative_usd6=9, allocation=0),
        PackedVoucher(PAYER.address, KEY.address, cumulative_usd6=180, allocation=split),
    ]
    collected = breakdown_of(
        vouchers,
        WORKS,
        [
            entry(PAYER.address, PAYER.address, amount=9),
            entry(PAYER.address, KEY.address, amount=45),
        ],
        short_usd6={(PAYER.address, KEY.address): 30 + 50 - 45},
    )
    assert collected == [
        (PAYER.address, PAYER.address, WORKS[0], 9, 9),
        (PAYER.address, KEY.address, WORKS[0], 30, 30),
        (PAYER.address, KEY.address, WORKS[1], 50, 45 - 30),
    ]


def test_breakdown_of__whole_voucher_short_of_money__requested_both_amounts():
    (collected,) = breakdown_of(
        [PackedVoucher(PAYER.address, KEY.address, cumulative_usd6=180, allocation=1)],
        WORKS,
        [entry(PAYER.address, KEY.address, amount=45)],
        short_usd6={(PAYER.address, KEY.address): 35},
    )
    assert collected.work == WORKS[1]
    assert collected.requested_usd6 == 45 + 35
    assert collected.collected_usd6 == 45


def test_breakdown_of__entry_without_voucher__refused():
    with pytest.raises(Malformed):
        breakdown_of([], WORKS, [entry(PAYER.address, KEY.address, amount=45)], {})


@pytest.mark.parametrize(
    "ignored", [[(0, 99)], [(7, 99), (5, 1)], [(7, Split(7, [(99, 0)]))]], ids=["0", "old", "split"]
)
def test_breakdown_of__vouchers_that_the_contract_ignores__are_skipped(ignored):
    """A voucher is (cumulative amount, index into `WORKS`). Only those that raise the total count,
    by 7 and by 3, so the invalid index 99 does no harm. Results end in (asked, collected)."""
    vouchers = [
        PackedVoucher(PAYER.address, KEY.address, cumulative_usd6=cumulative, allocation=allocation)
        for cumulative, allocation in [(7, 1), *ignored, (10, 0)]
    ]
    entries = [entry(PAYER.address, KEY.address, amount) for amount in (7, 3)]
    assert breakdown_of(vouchers, WORKS, entries, {}) == [
        (PAYER.address, KEY.address, WORKS[1], 7, 7),
        (PAYER.address, KEY.address, WORKS[0], 3, 3),
    ]


def test_breakdown_of__old_voucher_of_a_channel_that_paid_before__is_skipped():
    """The channel had paid 100, so the first voucher pays 7 and the last one 3."""
    vouchers = [
        PackedVoucher(PAYER.address, KEY.address, cumulative_usd6=cumulative, allocation=work)
        for cumulative, work in [(107, 0), (105, 0), (110, 1)]
    ]
    entries = [entry(PAYER.address, KEY.address, amount) for amount in (7, 3)]

    assert [part.work for part in breakdown_of(vouchers, WORKS, entries, {})] == WORKS


def test_breakdown_of__work_outside_the_list__refused():
    voucher_of_nothing = PackedVoucher(
        PAYER.address, KEY.address, cumulative_usd6=10, allocation=99
    )
    with pytest.raises(Malformed, match="99, expected less than 2"):
        breakdown_of(
            [voucher_of_nothing], WORKS, [entry(PAYER.address, KEY.address, amount=10)], {}
        )
