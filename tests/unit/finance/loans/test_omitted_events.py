"""Commands do not believe events that differ from their contract's totals."""

import pytest

from rackstream.chain.contracts import totals
from tests.support.chain.lagging import misnumbering, omitting
from tests.support.contracts.raising import DAY
from tests.support.contracts.scenario import USD, travel_to

DRAW_RESERVE = "cluster draw-reserve 1 --dollars 1 --payee TEST::3 --reference A"


@pytest.mark.parametrize(
    ("event", "line"),
    [
        ("Waterfall.IncomeReceived", "income pay 1 --dollars 7 --ref A"),
        ("Waterfall.ReserveDrawn", DRAW_RESERVE),
        ("Facility.Deposit", "loan fund 1 --total 100000"),
        ("Facility.Repaid", "loan repay 1 --total 7"),
    ],
)
def test_payment__its_event_is_omitted__is_not_repeated(lent, terminal, trustee, event, line):
    account = trustee if line == DRAW_RESERVE else lent.lender
    lent.scenario.give_usd(account, 7 * USD)
    lent.earn(lent.lender, 50_000 * USD)
    terminal.ok(line, account)

    # The node always omits the payment's event, so the command refuses to go on.
    with omitting(event):
        assert "the node leaves events out" in terminal.refused(line, account)

    # The node omits it only twice, so a retry finds the earlier payment.
    with omitting(event, times=2):
        assert "nothing sent" in terminal.ok(line, account)


@pytest.mark.parametrize(
    "event", ["Waterfall.IncomeReceived", "Waterfall.ReserveDrawn", "MetricsOracle.FiguresFinal"]
)
def test_view__an_event_is_omitted__shows_no_wrong_figure(borrowing, terminal, trustee, event):
    borrowing.earn(trustee, 50_000 * USD)
    terminal.ok(DRAW_RESERVE, trustee)
    complete = terminal.json("cluster view 1")

    with omitting(event):
        assert "the node leaves events out" in terminal.refused("cluster view 1")
    with omitting(event, times=1):
        assert terminal.json("cluster view 1") == complete


def test_loan_view__the_schedule_is_omitted__shows_no_loan_without_one(lent, terminal):
    complete = terminal.json("loan view 1")

    with omitting("Facility.LoanOpened"):
        assert "did not return the schedule" in terminal.refused("loan view 1")
    with omitting("Facility.LoanOpened", times=1):
        assert terminal.json("loan view 1") == complete


def test_view__a_distribution_is_omitted__understates_no_earnings(lent, terminal, trustee):
    travel_to(lent.facility.loan().startsAt + 30 * DAY)
    lent.earn(trustee, 90_000 * USD)
    complete = {line: terminal.json(line) for line in ("loan view 1", "cluster parties 1")}

    with omitting("Waterfall.IncomeDistributed"):
        assert "the node leaves events out" in terminal.refused("cluster parties 1")
        assert terminal.json("loan view 1") == complete["loan view 1"] | {"coverage": None}
        assert "unknown: the node omits events" in terminal.ok("loan view 1")
    for line, result in complete.items():
        with omitting("Waterfall.IncomeDistributed", times=1):
            assert terminal.json(line) == result


@pytest.mark.parametrize("returned_indexes", [[1, 2], [0, 2], [1]])
def test_completed__gaps_before_between_or_after_payments__are_filled(
    borrowing, record, trustee, returned_indexes
):
    for usd in (1, 2, 3):
        borrowing.earn(trustee, usd * USD)

    async def completed(platform):
        total = totals.income(platform, 1)
        block = (await platform.client.block()).number
        events = await total.events(block)
        return await total.completed([events[number] for number in returned_indexes], block)

    amounts = [event.fields["amountUsd6"] for event in record.read(completed)]
    assert amounts == [USD, 2 * USD, 3 * USD]


def test_completed__the_known_events_are_misnumbered__counts_none_twice(borrowing, record, trustee):
    for usd in (1, 2, 3):
        borrowing.earn(trustee, usd * USD)

    async def completed(platform):
        total = totals.income(platform, 1)
        block = (await platform.client.block()).number
        with misnumbering():
            first, _, last = await total.events(block)
        return await total.completed([first, last], block), await total.events(block)

    repaired, right = record.read(completed)
    assert repaired == right
