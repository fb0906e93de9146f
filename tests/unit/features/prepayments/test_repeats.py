"""One wire meets `pay`, `prepay` and `import` in every order."""

from itertools import product

import pytest
from ape import chain

from rackstream.formatting import utc
from tests.support.chain.lagging import omitting
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import SHARE, USD, travel_to
from tests.support.features.owners import days_later

PAIRS = list(product(["pay", "prepay", "import"], repeat=2))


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
def wire(terminal, system, operator, tmp_path):
    """Passes on today's wire of $9,000. Returns "paid", "warned", "skipped" or "stopped"."""

    def wire(verb, reference="", cluster=1, period=""):
        options = f"--dollars 9000 {period}" + (f" --ref {reference}" if reference else "")
        if verb == "prepay":
            options += " --days 30"
        if verb == "import":
            row = {"date": utc(chain.pending_timestamp)[:10], "amount": "9000.00"}
            row |= {"reference": reference} if reference else {}
            options = tmp_path / "bank.csv"
            options.write_text(f"{','.join(row)}\n{','.join(row.values())}\n")
        before = system.stablecoin.balanceOf(operator)
        result = terminal.run(f"income {verb} {cluster} {options}", operator)
        if system.stablecoin.balanceOf(operator) == before:
            assert not result.exit_code or "--new" in result.stderr or "--again" in result.stderr
            return "stopped" if result.exit_code else "skipped"
        warns = "may be paid twice" in result.stderr or "was already paid" in result.stderr
        return "warned" if warns else "paid"

    return wire


@pytest.mark.parametrize(("first", "second"), PAIRS)
def test_wire__with_references__is_skipped_or_warned_of_but_an_instalment_is_not(
    wire, first, second
):
    """`wire` passes on the same $9,000 each time. "FT27001X" is the bank's name for INV-7."""
    assert wire(first, "INV-7") == "paid"
    assert wire(second, "INV-7") == "skipped"
    assert wire(second, "FT27001X") == "warned"
    days_later(30)
    assert wire(second, "INV-8") == "paid"


@pytest.mark.parametrize(("first", "second"), PAIRS)
def test_wire__without_a_reference__is_never_repeated_silently(wire, first, second):
    """`wire` passes on the same $9,000 each time. After a month, that is a new instalment."""
    stops = [("prepay", "import"), ("import", "import"), ("prepay", "prepay")]
    assert wire(first, "INV-7") == "paid"
    assert wire(second) == ("stopped" if (first, second) in stops else "warned")
    days_later(30)
    assert wire(second) == "paid"


@pytest.mark.parametrize(("first", "second"), PAIRS)
def test_wire__within_the_clearing_days__warns(wire, first, second):
    """`wire` passes on the same $9,000, first by its invoice number and then by the bank's."""
    wire(first, "INV-7")
    days_later(3)
    assert wire(second, "FT27001X") == "warned"


@pytest.mark.parametrize("verb", ["pay", "import"])
@pytest.mark.parametrize(("days_apart", "second"), [(7, "paid"), (1, "warned")])
def test_wire__equal_instalments__stay_quiet_once_they_are_regular(wire, verb, days_apart, second):
    outcomes = []
    for number in range(4):
        outcomes.append(wire(verb, f"INV-{number}"))
        days_later(days_apart)

    assert outcomes == ["paid", second, "paid", "paid"]


def test_import__same_file_for_a_second_cluster__warns(wire):
    assert [wire("import", "INV-7", cluster) for cluster in (1, 2)] == ["paid", "warned"]


def test_wire__an_invoice_for_an_earlier_month__is_known_by_the_day_of_its_payment(wire):
    """`wire` passes on $9,000 each time. The bank's line has no period, and may repeat either."""

    def month(days_ago):
        first, last = (
            utc(chain.pending_timestamp - days * DAY)[:10] for days in (days_ago + 29, days_ago)
        )
        return f"--first-day {first} --last-day {last}"

    assert wire("pay", "INV-6", period=month(60)) == "paid"
    assert wire("pay", "INV-7", period=month(30)) == "paid"
    assert wire("import", "FT27001X") == "warned"


def test_pay__large_sum_and_the_node_omits_earlier_payments__warns_and_pays(
    wire, terminal, system, operator
):
    wire("pay")
    before = system.stablecoin.balanceOf(operator)

    with omitting("Waterfall.IncomeReceived"):
        result = terminal.run("income pay 1 --dollars 900000", operator)

    assert "far above this cluster’s usual monthly rent" in result.stderr
    assert before - system.stablecoin.balanceOf(operator) == 900_000 * USD
