"""One line explains a portfolio's gain, and its terms add up."""

from dataclasses import replace

from hypothesis import given
from hypothesis import strategies as st

from rackstream.invest.portfolios.gain_causes import Cause, explain_gain
from rackstream.invest.portfolios.positions import Position, PositionKind, total_of

USD = 10**6


def position(kind=PositionKind.SHARES, *, cluster_id=1, flags=(), **dollars):
    amounts = {f"{name}_usd6": round(value * USD) for name, value in dollars.items()}
    return Position(kind=kind, cluster_id=cluster_id, **amounts, **dict.fromkeys(flags, True))


def test_explain_gain__running_and_sold_clusters__names_depreciation_and_the_loss():
    running = position(paid=30_000, income=9_823, worth=25_723, depreciation=4_277)
    sold = position(cluster_id=2, paid=2_000, income=157, lost=2_000, flags=["is_retired"])

    causes = explain_gain([running, sold])

    # The sold cluster's income counts as earned, and does not lessen its loss.
    assert str(causes) == "$9,980 earned − $4,277 depreciation − $2,000 capital lost = +$3,703"
    assert causes.lost_on == [2]


def test_explain_gain__bought_above_book_value__shows_the_premium_in_cents():
    bought = position(paid=1_000, worth=980.3, depreciation=19.7, flags=["is_traded"])

    assert str(explain_gain([bought])) == "−$19.70 depreciation and premium = −$19.70"


def test_explain_gain__loan_in_default__separates_interest_from_the_write_down():
    loan = position(PositionKind.LOAN, paid=1_000, income=30, worth=700, written_down=320)

    accrued_interest = 700 + 320 - 1_000
    assert explain_gain([loan]).causes == {
        Cause.EARNED: 30 * USD,
        Cause.ACCRUED: accrued_interest * USD,
        Cause.DEFAULT: -320 * USD,
    }


def test_explain_gain__causes_that_do_not_add_up__names_the_rounding():
    loan = position(PositionKind.LOAN, paid=1_000, returned=599.4, income=230.4, lost=400.6)

    assert str(explain_gain([loan])) == "$230 earned − $401 capital lost + $1 rounding = −$170"


def test_explain_gain__only_a_gift__has_nothing_to_explain():
    gift = Position(
        kind=PositionKind.SHARES, cluster_id=1, paid_usd6=0, income_usd6=USD, is_cost_known=False
    )

    assert explain_gain([gift.with_transfers([])]) is None


def test_explain_gain__a_purchase_and_a_gift__names_all_that_was_earned():
    bought = position(paid=1_000, worth=1_000, income=300)
    gift = replace(position(cluster_id=2, paid=0, income=200), is_cost_known=False)

    causes = explain_gain([bought, gift.with_transfers([])])

    assert str(causes) == "$500 earned − $200 from holdings of unknown cost = +$300"


_USD6 = st.integers(0, 10**10)
_POSITIONS = st.builds(
    Position,
    kind=st.sampled_from(PositionKind),
    cluster_id=st.just(1),
    paid_usd6=st.integers(200 * USD, 10**10),
    income_usd6=st.integers(200 * USD, 10**10),
    returned_usd6=_USD6,
    worth_usd6=_USD6,
    depreciation_usd6=st.integers(USD, 10**10),
    is_retired=st.booleans(),
)


@given(st.lists(_POSITIONS, min_size=1, max_size=5))
def test_explain_gain__any_positions__whole_dollars_add_up_to_the_gain(positions):
    causes = explain_gain(positions).causes.values()

    assert abs(sum(causes) - total_of(positions).shown.gain_usd6) <= USD // 2
    assert not any(usd6 % USD for usd6 in causes)
