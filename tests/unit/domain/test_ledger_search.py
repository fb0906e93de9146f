"""The ledger, against drawn businesses whose true revenue is known."""

import pytest

from tests.support.businesses import (
    DAYS,
    draw_business,
    estimate_ratios,
    status_on,
    with_changed_terms,
)

pytestmark = pytest.mark.property


@pytest.mark.parametrize(("is_dated", "aim"), [(True, 0.95), (False, 0.90)])
def test_estimate__every_customer_has_paid_twice__is_within_15_percent(is_dated, aim):
    ratios = []
    for seed in range(100):
        business = draw_business(seed, is_dated=is_dated)
        ratios += estimate_ratios(business, range(business.established_on + seed, DAYS, 100))

    assert sum(abs(ratio - 1) <= 0.15 for ratio in ratios) >= aim * len(ratios)


@pytest.mark.parametrize("is_dated", [True, False])
def test_estimate__a_customer_changes_its_terms__rises_by_at_most_a_quarter(is_dated):
    for seed in range(20):
        steady = draw_business(seed, is_dated=is_dated, is_steady=True)
        business = with_changed_terms(steady, is_dated=is_dated)

        assert max(estimate_ratios(business, range(270 + seed, 450, 20))) <= 1.25, seed


@pytest.mark.parametrize("is_dated", [True, False])
def test_status__honest_and_punctual__never_warns(is_dated):
    for seed in range(20):
        business = draw_business(seed, is_dated=is_dated, is_steady=True)
        for day in range(business.established_on, DAYS, 67):
            assert not status_on(business, day).is_warning, (seed, day)
