"""One wire meets `pay`, `prepay` and `import` in every order."""

import re
from itertools import product

import pytest
from ape import chain

from rackstream.domain.formatting import utc
from tests.support.chain.lagging import omitting
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import SHARE, USD, travel_to
from tests.support.features.owners import days_later

COMMAND_PAIRS = list(product(["pay", "prepay", "import"], repeat=2))
MIXED_PAIRS = [pair for pair in COMMAND_PAIRS if pair.count("import") == 1]


@pytest.fixture(scope="module", autouse=True)
def system(recorded_scenario, holder, operator):
    recorded_scenario.attest(holder)
    for _ in range(2):
        recorded_scenario.live_cluster([holder], [1_000 * SHARE])
    recorded_scenario.give_usd(operator, 10**6 * USD)
    # No test may cross midnight.
    travel_to((chain.pending_timestamp // DAY + 2) * DAY)
    return recorded_scenario.system


@pytest.fixture
def send_9000_usd(terminal, system, operator, tmp_path):
    """Passes on today's wire of $9,000. Returns "paid", "skipped" or "stopped"."""

    def send_9000_usd(verb, reference="", cluster=1, period="", confirms=False):
        options = f"--dollars 9000 {period}" + (f" --ref {reference}" if reference else "")
        if verb == "prepay":
            options += " --days 30"
        if verb == "import":
            row = {"date": utc(chain.pending_timestamp)[:10], "amount": "9000.00"}
            row["reference"] = reference
            options = tmp_path / "bank.csv"
            options.write_text(f"{','.join(row)}\n{','.join(row.values())}\n")
        if confirms:
            options = f"{options} {f'--new {reference}' if verb == 'import' else '--again'}"
        before = system.stablecoin.balanceOf(operator)
        result = terminal.run(f"income {verb} {cluster} {options}", operator)
        if system.stablecoin.balanceOf(operator) == before:
            assert not result.exit_code or re.search("--new|--again", result.stderr)
            return "stopped" if result.exit_code else "skipped"
        return "paid"

    return send_9000_usd


@pytest.mark.parametrize(("first", "second"), COMMAND_PAIRS)
def test_wire__with_references__is_skipped_or_stopped_but_an_instalment_is_not(
    send_9000_usd, first, second
):
    """FT27001X is the bank's name for the payment of INV-7. INV-8 is next month's instalment."""
    assert send_9000_usd(first, reference="INV-7") == "paid"
    assert send_9000_usd(second, reference="INV-7") == "skipped"
    # An import and a payment by hand may name one wire differently.
    is_doubted = (first == "import") != (second == "import")
    assert send_9000_usd(second, reference="FT27001X") == ("stopped" if is_doubted else "paid")
    days_later(30)
    assert send_9000_usd(second, reference="INV-8") == "paid"


@pytest.mark.parametrize(("first", "second"), COMMAND_PAIRS)
def test_wire__without_a_reference__is_not_repeated_silently_within_a_month(
    send_9000_usd, first, second
):
    assert send_9000_usd(first, reference="INV-7") == "paid"
    assert send_9000_usd(second, reference="") == "stopped"
    days_later(30)
    assert send_9000_usd(second, reference="") == "paid"


@pytest.mark.parametrize(("first", "second"), MIXED_PAIRS)
def test_wire__within_the_clearing_days__stops_until_it_is_confirmed(send_9000_usd, first, second):
    """One payment is entered by its invoice number, and then by the bank's."""
    send_9000_usd(first, reference="INV-7")
    days_later(3)
    assert send_9000_usd(second, reference="FT27001X") == "stopped"
    assert send_9000_usd(second, reference="FT27001X", confirms=True) == "paid"


def test_pay__another_account_has_paid_the_amount__stops_only_an_officer(
    send_9000_usd, terminal, recorded_scenario, issuer, customer
):
    send_9000_usd("pay")
    for payer in (issuer, customer):
        recorded_scenario.give_usd(payer, 9_000 * USD)

    assert "may be paid twice" in terminal.refused("income pay 1 --dollars 9000", issuer)
    assert "$9,000.00 paid" in terminal.ok("income pay 1 --dollars 9000", customer)


def test_import__same_file_for_a_second_cluster__stops_until_the_line_is_declared_new(
    send_9000_usd, terminal, operator, tmp_path
):
    assert send_9000_usd("import", reference="INV-7", cluster=1) == "paid"
    assert send_9000_usd("import", reference="INV-7", cluster=2) == "stopped"

    line = f"income import 2 {tmp_path / 'bank.csv'}"
    assert "$9,000.00 paid to cluster 2" in terminal.ok(f"{line} --new INV-7", operator)
    assert "1 paid before" in terminal.ok(line, operator)


def test_import__another_invoice_of_that_amount_for_a_second_cluster__is_paid(send_9000_usd):
    send_9000_usd("import", reference="INV-7", cluster=1)

    assert send_9000_usd("import", reference="INV-8", cluster=2) == "paid"


def test_wire__an_invoice_for_an_earlier_month__is_known_by_the_day_of_its_payment(send_9000_usd):
    """The bank's line has no period, and may repeat either invoice."""

    def month(days_ago):
        first, last = (
            utc(chain.pending_timestamp - days * DAY)[:10] for days in (days_ago + 29, days_ago)
        )
        return f"--first-day {first} --last-day {last}"

    assert send_9000_usd("pay", reference="INV-6", period=month(days_ago=60)) == "paid"
    assert send_9000_usd("pay", reference="INV-7", period=month(days_ago=30)) == "paid"
    assert send_9000_usd("import", reference="FT27001X") == "stopped"


def test_pay__large_sum_and_the_node_omits_earlier_payments__warns_and_pays(
    send_9000_usd, terminal, system, operator
):
    send_9000_usd("pay")
    before = system.stablecoin.balanceOf(operator)

    with omitting("Waterfall.IncomeReceived"):
        result = terminal.run("income pay 1 --dollars 900000", operator)

    assert "far above this cluster’s usual monthly rent" in result.stderr
    assert before - system.stablecoin.balanceOf(operator) == 900_000 * USD
