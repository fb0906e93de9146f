"""Payments to a cluster that owes $100,000, repays it in 120 days, and has a grace of 60 days."""

import re
from dataclasses import replace

import pytest
from ape import chain

from rackstream.chain import deployments
from rackstream.domain.formatting import utc
from tests.support.cli.interruptions import stopping_before
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import USD
from tests.support.features.owners import days_later, financed_cluster  # noqa: F401

# ruff: noqa: F811

FUNDS = 10**6 * USD
INVOICE = 140_000


@pytest.fixture(scope="module", autouse=True)
def system(recorded_scenario, financed_cluster, operator):
    recorded_scenario.give_usd(operator, FUNDS)
    return recorded_scenario.system


def date_in(days):
    return utc(chain.pending_timestamp + days * DAY)[:10]


def remedies_in(refusal):
    return re.findall(r"`rackstream (.*?)`", " ".join(refusal.split()))


def kept_back_usd6(system):
    return system.stablecoin.balanceOf(system.prepayments)


@pytest.fixture
def invoice_after_70_days(tmp_path):
    """Returns the command that pays the first 70 days in one of several ways."""
    days_later(70)
    first = date_in(-70)
    last = date_in(-1)

    def importing(*rows):
        file = tmp_path / "income.csv"
        file.write_text("\n".join(["date,amount,reference,period start,period end", *rows]))
        return f"income import 1 {file} --expect {INVOICE}"

    def command(way):
        pay = f"income pay 1 --dollars {INVOICE}"
        half = INVOICE // 2
        match way:
            case "pay":
                return f"{pay} --ref A --first-day {first} --last-day {last}"
            case "pay without a reference":
                return f"{pay} --first-day {first} --last-day {last}"
            case "prepay":
                return f"income prepay 1 --dollars {INVOICE} --start {first} --days 75"
            case "import":
                return importing(f"{last},{INVOICE},A,{first},{last}")
            case _:
                return importing(
                    f"{date_in(-36)},{half},A,{first},{date_in(-36)}",
                    f"{last},{half},B,{date_in(-35)},{last}",
                )

    return command


WAYS = ["pay", "pay without a reference", "prepay", "import", "import of two periods"]


# -- a period that is longer than the grace -------------------------------------------------------


@pytest.mark.parametrize("way", WAYS)
def test_payment__period_is_longer_than_the_grace__keeps_the_loan_sound_until_the_next(
    terminal, system, financed_cluster, operator, invoice_after_70_days, way
):
    terminal.ok(invoice_after_70_days(way), operator)
    terminal.ok("income distribute 1")
    assert terminal.json("loan view 1")["overdueUsd6"] == "0"

    days_later(69)
    terminal.ok("income distribute 1")

    assert not financed_cluster.facility.isInDefault()
    assert system.stablecoin.balanceOf(operator) == FUNDS - INVOICE * USD


@pytest.mark.parametrize("way", WAYS)
def test_payment__stopped_after_keeping_back__pays_the_rest_once(
    terminal, system, operator, invoice_after_70_days, way
):
    line = invoice_after_70_days(way)
    with stopping_before(system.waterfall):
        assert terminal.run(line, operator).exit_code
    assert kept_back_usd6(system)
    # A prepayment's own deposit is still to come.
    deposit_count = system.prepayments.prepaymentCount(1) + (way == "prepay")
    days_later(1)

    terminal.ok(line, operator)
    terminal.run(line, operator)

    assert system.prepayments.prepaymentCount(1) == deposit_count
    assert system.stablecoin.balanceOf(operator) == FUNDS - INVOICE * USD


def test_import__line_was_paid_with_a_kept_part__is_unchanged(
    terminal, operator, invoice_after_70_days
):
    terminal.ok(invoice_after_70_days("pay"), operator)

    assert "1 paid before, 0 changed" in terminal.ok(invoice_after_70_days("import"), operator)


def test_pay__smaller_than_what_a_stopped_run_kept__is_refused_until_that_is_repeated(
    terminal, system, operator, invoice_after_70_days
):
    line = invoice_after_70_days("pay without a reference")
    with stopping_before(system.waterfall):
        terminal.run(line, operator)

    assert "Repeat that payment" in terminal.refused(f"{line} --dollars 500", operator)
    terminal.ok(line, operator)
    terminal.ok(f"{line} --dollars 500", operator)

    assert system.stablecoin.balanceOf(operator) == FUNDS - (INVOICE + 500) * USD


def test_pay__no_period_after_a_long_silence__keeps_back_too(terminal, system, operator):
    """An early repayment keeps the arrears small, and the amount within the usual rent."""
    terminal.ok("loan repay 1 --amount 60000", operator)
    days_later(70)

    terminal.ok("income pay 1 --dollars 30000", operator)

    assert kept_back_usd6(system) > 20_000 * USD


@pytest.mark.parametrize(
    ("dollars", "first_day"), [(INVOICE, -60), (50_000, -70)], ids=["short period", "arrears"]
)
def test_pay__period_within_the_grace_or_all_is_due__keeps_nothing_back(
    terminal, system, operator, dollars, first_day
):
    days_later(70)
    period = f"--first-day {date_in(first_day)} --last-day {date_in(-1)}"

    terminal.ok(f"income pay 1 --dollars {dollars} {period}", operator)

    assert system.waterfall.state(1).received == dollars * USD


def test_pay__nobody_released_the_last_kept_part__releases_it_first(
    terminal, system, operator, invoice_after_70_days
):
    terminal.ok(invoice_after_70_days("pay"), operator)
    days_later(70)
    period = f"--first-day {date_in(-70)} --last-day {date_in(-1)}"

    terminal.ok(f"income pay 1 --dollars 1000 {period}", operator)

    assert kept_back_usd6(system) == 0
    assert system.waterfall.state(1).received == (INVOICE + 1_000) * USD


def test_estimate__part_is_kept_back__counts_the_whole_invoice_for_its_period(
    terminal, operator, invoice_after_70_days
):
    terminal.ok(invoice_after_70_days("pay"), operator)

    status = terminal.json("cluster view 1")["payers"]["incomeStatus"]
    rows = terminal.json("cluster history 1")["rows"]

    assert status["state"] != "prepaid"
    assert sum(int(row["earnedUsd6"]) for row in rows) == pytest.approx(INVOICE * USD, rel=0.02)


def test_pay__platform_lacks_prepayments__stops_until_they_are_added(
    terminal, record, operator, invoice_after_70_days, tmp_path
):
    contracts = dict(record.deployment.contracts)
    del contracts[deployments.PREPAYMENTS]
    deployments.save(tmp_path, replace(record.deployment, contracts=contracts))
    older = replace(terminal, records=tmp_path)
    line = invoice_after_70_days("pay")

    (remedy,) = remedies_in(older.refused(line, operator))
    older.ok(remedy)

    assert "is kept back" in " ".join(older.json(line, operator)["terms"])


# -- one-off payments -----------------------------------------------------------------------------


@pytest.mark.parametrize("options", ["--dollars 90000 --one-off", "--dollars 900000"])
def test_pay__insurance_while_a_debt_remains__is_refused(terminal, operator, options):
    refusal = terminal.refused(f"income pay 1 {options}", operator)

    assert remedies_in(refusal)[0].startswith("loan repay 1 --loan 1 --amount")


def test_pay__insurance_above_the_debt__repays_it_and_then_reaches_the_holders(
    terminal, system, financed_cluster, operator
):
    refusal = terminal.refused("income pay 1 --dollars 130000 --one-off", operator)

    (remedy,) = remedies_in(refusal)
    terminal.ok(remedy, operator)
    rest = re.search(r"about \$([\d,.]+\d)", " ".join(refusal.split()))[1].replace(",", "")
    terminal.ok(f"income pay 1 --dollars {rest} --one-off", operator)

    assert financed_cluster.facility.debtUsd6() == 0
    assert system.waterfall.state(1).received == pytest.approx(30_000 * USD, abs=50 * USD)


def test_pay__one_off_below_the_arrears__goes_to_operator_and_lenders(terminal, system, operator):
    days_later(30)

    terminal.ok("income pay 1 --dollars 20000 --one-off", operator)

    state = system.waterfall.state(1)
    assert state.operatorAssigned + state.tranchesAssigned == 20_000 * USD


def test_import__windfall_in_a_bank_export__is_refused_until_it_is_left_out_or_has_a_period(
    terminal, system, operator, tmp_path
):
    days_later(30)
    file = tmp_path / "bank.csv"
    file.write_text(
        f"date,amount,description\n{date_in(-1)},900000,Insurer\n{date_in(-2)},700,Rent\n"
    )
    line = f"income import 1 {file}"

    assert "lenders are owed" in terminal.refused(f"{line} --expect 900700", operator)
    assert terminal.json(f"{line} --expect 900700 --days 25 --dry-run", operator)["steps"]
    terminal.ok(f"{line} --not-income Insurer", operator)

    assert system.waterfall.state(1).received == 700 * USD


def test_pay__large_sum_with_a_period__is_not_told_to_state_one(terminal, operator):
    days_later(91)
    period = f"--first-day {date_in(-91)} --last-day {date_in(-1)}"

    terms = terminal.json(f"income pay 1 --dollars 900000 {period} --dry-run", operator)["terms"]

    (warning,) = (term for term in terms if "far above" in term)
    assert "usual rent for 91 days" in warning
    assert "state its period" not in warning
