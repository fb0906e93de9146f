"""Decoding of settled x402 batches from events."""

import pytest

from rackstream.domain.errors import Incoherent, Malformed
from rackstream.domain.payments.eip3009 import Authorization, credit_words
from rackstream.domain.payments.x402_batches import ExactBatch
from rackstream.domain.signing.codec import address_bytes
from rackstream.domain.types import Address, Digest

PAY_TO = Address("0x" + "9" * 40)
PAYER, OTHER = Address("0x" + "7" * 40), Address("0x" + "8" * 40)


def paid(payer: Address, value: int, nonce: int) -> Authorization:
    return Authorization(payer, PAY_TO, value, 0, 1, Digest(nonce.to_bytes(32)))


FIRST, FAILED, SECOND, THIRD = (
    paid(PAYER, 100, 1),
    paid(OTHER, 70, 2),
    paid(OTHER, 50, 3),
    paid(PAYER, 30, 4),
)
BATCH = ExactBatch.of([*FIRST.entry, 0, 0, *SECOND.entry, *THIRD.entry])


def credited(payer: Address, amount: int) -> int:
    return int.from_bytes(address_bytes(payer)) << 96 | amount


def test_index_of__payments_of_a_batch__are_their_positions():
    """Position 1 is a failed payment."""
    assert [BATCH.index_of(authorization) for authorization in (FIRST, SECOND, THIRD)] == [0, 2, 3]


@pytest.mark.parametrize(
    "other",
    [
        pytest.param(FAILED, id="failed"),
        pytest.param(paid(PAYER, value=99, nonce=1), id="another amount"),
        pytest.param(paid(OTHER, value=100, nonce=1), id="another payer"),
    ],
)
def test_index_of__failed_or_different_payment__is_none(other):
    assert BATCH.index_of(other) is None


def test_of__odd_number_of_words__refused():
    with pytest.raises(Malformed):
        ExactBatch.of([*FIRST.entry, 7])


def test_credit_at__one_word_per_payment__is_in_order():
    """The batch has payments by PAYER at positions 0 and 3, and by OTHER at 2."""
    words = [credited(PAYER, amount=60), 0, credited(OTHER, amount=50), credited(PAYER, amount=5)]
    assert [BATCH.credit_at(place, words) for place in (0, 2, 3)] == [60, 50, 5]


def test_credit_at__one_word_for_two_payments_of_a_payer__is_ambiguous():
    """The batch has payments by PAYER at positions 0 and 3, and by OTHER at 2."""
    words = [credited(PAYER, amount=20)]
    assert [BATCH.credit_at(place, words) for place in (0, 2, 3)] == [None, 0, None]


def test_credit_in__calldata__identifies_the_payment():
    words = credit_words([0, 0, 0, 20])
    assert [BATCH.credit_in(place, words) for place in (0, 2, 3)] == [0, 0, 20]


def test_credit_in__failed_payment__refused():
    failed_position = 1
    with pytest.raises(Malformed):
        BATCH.credit_in(failed_position, [])


def test_income_by_payer__with_credits__subtracts_them():
    """PAYER paid 100 and 30, and OTHER paid 50."""
    words = [credited(PAYER, amount=60), 0, credited(OTHER, amount=50), credited(PAYER, amount=5)]
    assert BATCH.income_by_payer([]) == {PAYER: 100 + 30, OTHER: 50}
    assert BATCH.income_by_payer(words) == {PAYER: 100 + 30 - 60 - 5, OTHER: 50 - 50}


@pytest.mark.parametrize("word", [credited(OTHER, 51), credited(PAY_TO, 1)])
def test_income_by_payer__credit_above_payment__refused(word):
    """OTHER paid 50, and PAY_TO nothing."""
    with pytest.raises(Incoherent):
        BATCH.income_by_payer([word])
