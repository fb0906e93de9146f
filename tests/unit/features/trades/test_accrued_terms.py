"""A month's invoice goes to whoever holds the shares in the next day, and traders are told."""

import re

import pytest

from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.owners import days_later, deployment, get  # noqa: F401

# ruff: noqa: F811


def test_trade__monthly_invoice__is_announced_before_and_after_its_payment(
    terminal, recorded_scenario, get, holder, other_holder, customer
):
    def accrued_income_term(line, account):
        terms = terminal.json(f"{line} --dry-run", account)["terms"]
        return next(term for term in terms if "Accrued income" in term)

    def accrued_income_notices():
        found = get(f"/v1/portfolio/{holder}/notices")[0].json()["notices"]
        return [notice["text"] for notice in found if notice["kind"] == "accrued-income"]

    def pay_month_and_get_income_per_share():
        terminal.ok("income pay 1 --dollars 11000", customer)
        return int(terminal.json("income distribute 1")["holdersUsd6"]) / USD / 1_000

    recorded_scenario.attest(holder, other_holder)
    recorded_scenario.live_cluster([holder], [1_000 * SHARE])
    recorded_scenario.give_usd(customer, 60_000 * USD)
    recorded_scenario.give_usd(other_holder, 1_000 * USD)

    # Three days after the first monthly payment, the seller gets no notice.
    days_later(30)
    pay_month_and_get_income_per_share()
    days_later(3)
    terminal.ok("trade sell 1 --shares 100 --price 100 --hours 720", holder)
    assert accrued_income_notices() == []

    # A month after it, the seller is warned, with an estimate of the unpaid income per share.
    days_later(27)
    warning = accrued_income_term("trade sell 1 --shares 5 --price 101", holder)
    estimate = float(re.match(r"Warning: .* roughly \$([\d.]+) is not paid yet", warning)[1])
    assert "is not paid yet" in accrued_income_notices()[0]

    # The second payment is within 1 % of the estimate. Both sides are told that it is streaming.
    assert pay_month_and_get_income_per_share() == pytest.approx(estimate, rel=0.01)
    assert "is still streaming" in accrued_income_notices()[0]
    assert re.match(
        "Caution: .* is still streaming",
        accrued_income_term("trade buy 1 --shares 5", other_holder),
    )
