from rackstream.domain.revenue.prepayments import Prepayment, divide_kept_down, uncovered_need
from rackstream.domain.types import DAY_SECONDS

USD = 10**6
QUARTER = range(100, 191)


def prepayment(dollars_per_day, days):
    return Prepayment(
        number=1,
        payer="0x",
        ref=b"",
        amount_usd6=dollars_per_day * len(days) * USD,
        starts_at=days.start * DAY_SECONDS,
        ends_at=days.stop * DAY_SECONDS,
        deposited_at=0,
        refund_to=None,
    )


def test_uncovered_need__large_prepayment_for_the_first_days__covers_only_those():
    need = uncovered_need(150 * USD, QUARTER, [prepayment(9_000, range(90, 110))])

    assert need == (range(110, 191), 81 * 150 * USD)


def test_uncovered_need__small_prepayment_for_all_days__lowers_the_need():
    need = uncovered_need(150 * USD, QUARTER, [prepayment(100, range(300))])

    assert need == (QUARTER, 91 * (150 - 100) * USD)


def test_uncovered_need__all_days_are_covered__is_zero():
    _, usd6 = uncovered_need(150 * USD, QUARTER, [prepayment(200, range(300))])

    assert usd6 == 0


def test_divide_kept_down__one_payment_is_too_small__the_others_give_in_proportion():
    payments = {"large": 30_000 * USD, "small": 200 * USD, "medium": 10_000 * USD}

    assert divide_kept_down(8_000 * USD, payments) == {"large": 6_000 * USD, "medium": 2_000 * USD}


def test_divide_kept_down__all_is_needed__leaves_a_dollar_to_pay():
    assert divide_kept_down(500 * USD, {"only": 500 * USD}) == {"only": 499 * USD}


def test_divide_kept_down__less_than_the_smallest_prepayment__keeps_nothing():
    assert divide_kept_down(99 * USD, {"only": 500 * USD}) == {}
