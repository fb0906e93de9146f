"""The figures behind the pages' pictures are those of the contracts."""

import re
from decimal import Decimal
from unittest.mock import Mock

import pytest

from rackstream.domain.formatting import dollars, nearest_dollar
from rackstream.domain.revenue.ledger.work import GpuTime
from rackstream.invest.history.division import Division, Part
from rackstream.invest.history.messages import columns_of
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.owners import call_last, days_later, deployment, financed_cluster, get  # noqa: F401
from tests.support.website.pages import dollars_after, text_of

# ruff: noqa: F811


def test_trouble__from_late_to_sold__announces_what_the_sale_pays(
    financed_cluster, recorded_scenario, terminal, get, holder, relayer
):
    lender = relayer

    def page(path="/cluster/1"):
        return text_of(get(path)[0].text)

    assert "Who would get" not in page()

    # Nobody pays the loan, so it becomes late.
    days_later(41)
    assert "Late loan Late" in page()

    # The lender forces a sale. Without a bid, the page divides the appraised value.
    days_later(29)
    terminal.ok("auction enforce 1 --amount 0", lender)
    assert "Unless somebody bids" in page()
    assert "can force a sale, and" not in page()
    floor_usd6 = int(terminal.json("auction view 1")["appraisal"]["fairUsd6"])
    assert dollars_after("Who would get", page()) == pytest.approx(floor_usd6, abs=100 * USD)

    # With a bid, each portfolio announces what closing the auction then pays.
    recorded_scenario.give_usd(holder, 250_001 * USD)
    terminal.ok("auction bid 1 --amount 250000.57", holder)
    days_later(29)
    call_last(terminal)
    for_holder = dollars_after("You would get", page(f"/portfolio/{holder}"))
    for_lender = dollars_after("You would get", page(f"/portfolio/{lender}"))
    terminal.ok("auction close 1", lender)

    capital = recorded_scenario.system.capital
    assert for_holder == pytest.approx(capital.claimableCapitalUsd6(1, holder), abs=USD)
    assert for_lender == pytest.approx(financed_cluster.facility.loan().repaidUsd6, abs=USD)
    assert "Who got $250,001" in page()
    assert "Replace the sponsor" in page("/cluster/1/votes")
    assert "Replace the operator" not in page("/cluster/1/votes")

    # Part of the price paid the operator's arrears, which the record does not count as income.
    terminal.ok("income distribute 1")
    steps = record_steps(page("/cluster/1?span=all"))
    assert steps["From the sale"] > 0
    assert "Not distributed yet" not in steps


def record_steps(page):
    """The record's signed amounts by label, after checking that they add up."""
    received, listed, holders = re.search(
        r"Received \$([\d,.]+) .*?Where it went (.*?) ?Holders \$([\d,.]+)", page
    ).groups()

    def usd6(text):
        return int(Decimal(text.replace(",", "").replace("−", "-").replace("$", "")) * USD)

    steps = {name: usd6(text) for name, text in re.findall(r"(\w[\w ]+) ([−+]\S+)", listed)}
    assert usd6(received) + sum(steps.values()) == usd6(holders)
    return steps


@pytest.mark.parametrize(
    ("costs_usd6", "holders_usd6", "shown"),
    [
        (2_507_250_000, 900_400_000, ("$3,408", "−$2,507", "−$1", "$900")),
        (25_079_000, 9_009_000, ("$34.08", "−$25.07", "−$0.01", "$9.00")),
    ],
)
def test_division__amounts_that_do_not_add_up__keep_their_own_rounding(
    costs_usd6, holders_usd6, shown
):
    division = Division({Part.OPERATOR: costs_usd6, Part.HOLDERS: holders_usd6})

    assert list(division.steps) == [Part.OPERATOR, Part.ROUNDING]
    assert (division.received, *division.steps.values(), division.holders) == shown


def test_division__a_sale_pays_costs__rounds_its_part_as_the_table_does():
    division = Division({Part.PROCEEDS: -174_522_361, Part.OPERATOR: 200 * USD, Part.HOLDERS: 0})

    assert division.steps[Part.PROCEEDS] == "+$174.52"


def test_columns_of__reserve_is_paid_out__the_row_adds_up():
    period = Mock(
        gpu_time=GpuTime.sum_of([]),
        income_usd6=933_514_000,
        costs_usd6=249_996_000,
        lenders_usd6=130_266_000,
        reserve_usd6=-860_064_000,
        holders_usd6=1_413_316_000,
        **dict.fromkeys(
            ("rent_usd6", "credits_usd6", "from_sale_usd6", "per_share_usd6", "debt_usd6"), 0
        ),
    )

    columns = columns_of([period])

    parts = ("Costs", "Lenders", "Reserve", "Holders", "Rounding")
    assert sum(Decimal(re.sub("[$,]", "", columns[name][0])) for name in parts) == Decimal("933.51")


def test_record__money_waits_at_both_ends_of_the_span__adds_up(
    financed_cluster, recorded_scenario, get, customer
):
    """$300 arrive before the record's 30 days, and are distributed in them. $70 still wait."""
    recorded_scenario.give_usd(customer, 370 * USD)
    system = recorded_scenario.system
    system.stablecoin.approve(system.waterfall, 300 * USD, sender=customer)
    system.waterfall.receiveIncome(1, 300 * USD, 1, bytes(32), sender=customer)
    days_later(35)
    financed_cluster.earn(customer, 60_000 * USD + 499_999)
    system.stablecoin.approve(system.waterfall, 70 * USD, sender=customer)
    system.waterfall.receiveIncome(1, 70 * USD, 1, bytes(32), sender=customer)
    state = system.waterfall.state(1)

    (page,) = get("/cluster/1")

    steps = record_steps(text_of(page.text))
    assert abs(steps.pop("Rounding", 0)) <= 2 * USD
    assert steps == {
        "Left from earlier": 300 * USD,
        "Running costs": -nearest_dollar(state.operatorAssigned),
        "Lenders": -nearest_dollar(state.tranchesAssigned),
        "Reserve": -nearest_dollar(state.reserveAssigned),
        "Not distributed yet": -70 * USD,
    }
    assert dollars_after("Holders", text_of(page.text).partition("Where it went")[2]) == (
        pytest.approx(state.holdersAssigned, abs=USD // 2)
    )


def test_portfolio__holding__shows_its_uptime_and_income(financed_cluster, get, holder, customer):
    """In each measured hour, 28,100 of 28,800 GPU-seconds were available."""
    financed_cluster.earn(customer, 2_000 * USD)
    days_later(2)
    earned_usd6 = financed_cluster.raised.share.claimableUsd6(holder)

    (page,) = get(f"/portfolio/{holder}")

    # The two days since then have no reports.
    assert re.search(r'data-head="Uptime">97\.56%<small>over \d+ hours?<', page.text)
    assert f'data-head="Earned">{dollars(earned_usd6)}<' in page.text


def test_card__one_off_payment__is_shown_apart_and_not_as_earnings(
    recorded_scenario, terminal, get, holder, customer
):
    recorded_scenario.attest(holder)
    cluster_id, _ = recorded_scenario.live_cluster([holder], [1_000 * SHARE])
    recorded_scenario.give_usd(customer, 60_000 * USD)

    def pay(arguments):
        days_later(1)
        terminal.ok(f"income pay {cluster_id} {arguments}", customer)
        return int(terminal.json(f"income distribute {cluster_id}")["holdersUsd6"])

    rent_usd6 = pay("--dollars 400")
    assert pay("--dollars 50000 --one-off") > 40_000 * USD
    days_later(2)

    home, page = (text_of(answer.text) for answer in get("/", f"/cluster/{cluster_id}"))
    stake = page[page.index("$1,000 of shares at") :]
    shares = 1_000 * USD / dollars_after("at", stake)
    earned_usd6 = dollars_after("paid", stake)
    assert earned_usd6 == pytest.approx(rent_usd6 * shares / 1_000, abs=USD // 100)
    assert f"Paid so far: {dollars(earned_usd6)} per $1,000" in home
    assert "One-off or related $50,000" in page


def test_portfolio__income_still_streams__shows_it_apart_from_the_earned(
    financed_cluster, recorded_scenario, get, holder, customer
):
    financed_cluster.earn(customer, 2_000 * USD)
    share = financed_cluster.raised.share

    portfolio, position = get(f"/portfolio/{holder}", f"/portfolio/{holder}/position?clusters=1")

    days_later(2)
    shown_usd6 = dollars_after("earned, and", text_of(position.json()["part"]))
    assert shown_usd6 == pytest.approx(share.claimableUsd6(holder), abs=USD // 10)
    assert f"{dollars(shown_usd6)} still to stream" in text_of(portfolio.text)


def test_portfolio__offices_without_shares__list_the_cluster(
    financed_cluster, recorded_scenario, get
):
    operators_page, trustees_page = get(
        f"/portfolio/{recorded_scenario.operator}", f"/portfolio/{recorded_scenario.trustee}"
    )

    assert 'href="/cluster/1/operator"' in operators_page.text
    assert "Trustee. The cluster is live." in text_of(trustees_page.text)
    assert "withdraw-costs" not in trustees_page.text
