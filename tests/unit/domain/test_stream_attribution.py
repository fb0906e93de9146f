"""Exact attribution of a share's income."""

from collections.abc import Sequence
from fractions import Fraction

from hypothesis import given
from hypothesis import strategies as st

from rackstream.domain.revenue.stream.stream_attribution import (
    NOBODY,
    Earner,
    Funding,
    StreamAttribution,
)
from rackstream.domain.types import Address

DAY = 86_400
ANN, BOB, LENDER, TAKER, ANNS_NEW_WALLET = (Address(f"0x{digit * 40}") for digit in "12345")


def issued(**units: int) -> StreamAttribution:
    share = StreamAttribution()
    share.move(NOBODY, ANN, units.get("ann", 0))
    share.move(NOBODY, BOB, units.get("bob", 0))
    return share


def test_streamed__parts_of_a_funding__add_up_to_it():
    funding = Funding(at=100, amount=Fraction(7), ends_at=103)
    assert [funding.streamed(second, second + 1) for second in range(99, 105)] == [
        0,
        Fraction(7, 3),
        Fraction(7, 3),
        Fraction(7, 3),
        0,
        0,
    ]


def test_income__shares_sold_during_a_stream__each_holder_earns_for_its_time():
    """1,000 stream over 100 seconds. Ann sells two shares at second 25, and Bob burns one at 50."""
    share = issued(ann=3, bob=1)
    share.fund(ends_at=100, traced=Fraction(1_000))
    share.advance(25)
    share.move(ANN, BOB, units=2)
    share.advance(50)
    share.move(BOB, NOBODY, units=1)
    share.advance(80)

    # The three spans stream 250, 250 and 300, split 3:1, 1:3 and 1:2.
    ann = Fraction(250 * 3, 4) + Fraction(250, 4) + Fraction(300, 3)
    bob = Fraction(250, 4) + Fraction(250 * 3, 4) + Fraction(300 * 2, 3)
    assert share.income() == {Earner(ANN): ann, Earner(BOB): bob}
    assert share.unstreamed() == [Funding(at=80, amount=Fraction(200), ends_at=100)]


def test_income__some_assigned__payee_earns_for_them():
    """1,000 stream over 100 seconds. Three of four shares are assigned at first, and then one."""
    share = issued(ann=4)
    share.fund(ends_at=100, traced=Fraction(1_000))
    share.assign(ANN, TAKER, payee=LENDER, units=3)
    share.advance(50)
    share.assign(ANN, TAKER, payee=LENDER, units=1)
    share.advance(100)
    assert share.income() == {Earner(ANN): Fraction(500), Earner(ANN, LENDER): Fraction(500)}
    assert not share.is_streaming


def test_recover__with_an_assignment__moves_all_income_to_the_new_wallet():
    share = issued(ann=4)
    share.fund(ends_at=100, traced=Fraction(1_000))
    share.assign(ANN, TAKER, payee=LENDER, units=1)
    share.advance(40)
    # In the order of the share's events.
    share.assign(ANNS_NEW_WALLET, TAKER, payee=LENDER, units=1)
    share.move(ANN, ANNS_NEW_WALLET, units=4)
    share.recover(ANN, ANNS_NEW_WALLET)
    share.advance(100)
    assert share.income() == {
        Earner(ANNS_NEW_WALLET): Fraction(750),
        Earner(ANNS_NEW_WALLET, LENDER): Fraction(250),
    }


def test_advance__without_shares__stream_pauses():
    """1,000 stream over 100 seconds. No shares exist from second 50 to 1,050."""
    share = issued(ann=1)
    share.fund(ends_at=100, traced=Fraction(1_000))
    share.advance(50)
    share.move(ANN, NOBODY, units=1)
    share.advance(1_050)
    assert share.clock == 50
    share.move(NOBODY, BOB, units=1)
    share.advance(1_075)
    assert share.income() == {Earner(ANN): Fraction(500), Earner(BOB): Fraction(250)}
    assert share.unstreamed() == [Funding(at=75, amount=Fraction(250), ends_at=100)]


Trade = tuple[int, int, int, int]


@given(
    st.lists(st.tuples(st.integers(0, DAY), st.integers(1, 10**12)), min_size=1, max_size=6),
    st.lists(
        st.tuples(
            st.integers(0, 3 * DAY), st.integers(0, 1), st.integers(0, 1), st.integers(0, 10**6)
        ),
        max_size=8,
    ),
    st.integers(0, 3 * DAY),
)
def test_income__any_fundings_and_trades__is_completely_attributed(fundings, trades, until):
    assert earned_plus_unstreamed(fundings, trades, until) == sum(
        amount for at, amount in fundings if at <= until
    )


def earned_plus_unstreamed(
    fundings: Sequence[tuple[int, int]], trades: Sequence[Trade], until: int
) -> Fraction:
    """The total of earned and unstreamed money after these fundings, sales and assignments."""
    share = issued(ann=10**6, bob=10**6)
    held = {ANN: 10**6, BOB: 10**6}
    assigned = {ANN: 0, BOB: 0}
    events = [(at, 0, amount, 0, 0) for at, amount in fundings]
    events += [(at, 1, who, kind, units) for at, who, kind, units in trades]
    for at, is_trade, who, kind, units in sorted(events):
        if at > until:
            break
        share.advance(at)
        if not is_trade:
            share.fund(at + DAY, Fraction(who))
            continue
        owner, other = (ANN, BOB) if who else (BOB, ANN)
        if kind:
            assigned[owner] = min(units, held[owner])
            share.assign(owner, TAKER, LENDER, assigned[owner])
        else:
            moved = min(units, held[owner] - assigned[owner])
            share.move(owner, other, moved)
            held[owner] -= moved
            held[other] += moved
    share.advance(until)
    left = sum((funding.amount for funding in share.unstreamed()), Fraction(0))
    return sum(share.income().values(), left)
