"""Whatever the offers are, an allocation keeps every limit."""

from collections import Counter

from hypothesis import given, settings
from hypothesis import strategies as st

from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.invest.portfolios.allocation import ClusterSupply, Seller, allocate, cost_of
from rackstream.invest.portfolios.reader import ClusterProfile
from rackstream.invest.trades.contract import ShareOffer
from rackstream.invest.trades.reader import CoveredOffer

UNIT = 10**6


@st.composite
def _supply(draw, cluster_id):
    def amount(low, high):
        return draw(st.integers(low * UNIT, high * UNIT))

    operators = tuple(draw(st.sets(st.sampled_from("abc"), min_size=1, max_size=2)))
    sellers = {name: Seller(amount(1, 300), amount(300, 320), name.encode()) for name in "xy"}
    offers = []
    for number in range(draw(st.integers(1, 3))):
        maker, left = draw(st.sampled_from("xy")), amount(1, 300)
        terms = ShareOffer(maker, "", cluster_id, True, left, amount(0, 40), amount(1, 50), 0, 0)
        offers.append(CoveredOffer(bytes([number]), terms, left, left))
    sheet = BalanceSheet(hardware_usd6=UNIT, supply=UNIT)
    cluster = ClusterProfile(cluster_id, operators, "eu", "H100", sheet)
    return ClusterSupply(cluster, offers, sellers, amount(0, 60), amount(0, 60), amount(60, 400))


@settings(max_examples=60, deadline=None, derandomize=True)
@given(
    supplies=st.tuples(*map(_supply, (1, 2, 3))),
    budget=st.integers(UNIT, 20_000 * UNIT),
    percent=st.integers(1, 100),
)
def test_allocate__any_offers__keeps_budget_cap_and_holding_limits(supplies, budget, percent):
    operator_cap = budget * percent // 100

    chosen = allocate(supplies, budget, operator_cap, spent={})

    assert sum(map(cost_of, chosen.values())) <= budget
    cost_by_operator = Counter()
    for supply in supplies:
        held = supply.held
        sold = Counter()
        for take in chosen.get(supply.cluster, ()):
            terms = take.offer.terms
            seller = supply.sellers[terms.maker]
            held += take.units
            sold[terms.maker] += take.units
            cost_by_operator.update(dict.fromkeys(supply.cluster.operators, take.cost_usd6))
            assert min(terms.min_shares, take.offer.left) <= take.units <= take.offer.covered
            assert supply.min_holding <= held <= supply.max_holding
            assert sold[terms.maker] <= seller.funds
            seller_keeps = seller.holding - sold[terms.maker]
            assert not 0 < seller_keeps < supply.min_holding
    assert max(cost_by_operator.values(), default=0) <= operator_cap
