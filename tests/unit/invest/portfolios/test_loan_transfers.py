"""A transfer of a partly repaid loan changes nobody's gain."""

import pytest

from tests.support.contracts.scenario import USD
from tests.support.features.owners import days_later, financed_cluster  # noqa: F401

# ruff: noqa: F811


def test_gain__loan_is_sent_away_and_back__stays(financed_cluster, terminal, holder, customer):
    lender = financed_cluster.lender

    def gains():
        views = (terminal.json(f"portfolio view {wallet}") for wallet in (lender, holder))
        return [int(view["total"]["currentGainUsd6"]) for view in views]

    loan = financed_cluster.facility
    days_later(20)
    financed_cluster.earn(customer, 20_000 * USD)
    loan.book(sender=lender)
    days_later(10)
    financed_cluster.earn(customer, 20_000 * USD)
    days_later(2)
    half = loan.balanceOf(lender) // 2
    before = gains()
    assert before[0] > 500 * USD, "the lender must have earned interest"

    for sender, receiver in ((lender, holder), (holder, lender), (lender, holder)):
        loan.transfer(receiver, half, sender=sender)
        # Interest and depreciation continue between the blocks.
        assert gains() == pytest.approx(before, abs=USD)
