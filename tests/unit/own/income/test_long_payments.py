"""A payment for several days streams for as many, on a bare chain with no keeper."""

import asyncio
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from fractions import Fraction
from itertools import pairwise

import pytest
from ape import chain

from rackstream.chain.abi import contract_abi
from rackstream.domain.formatting import utc
from rackstream.oracle.audit.checks.finding import Outcome
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.auditing import audited
from tests.support.features.owners import days_later, deployment, get  # noqa: F401

# ruff: noqa: F811

DAY = 86_400


@pytest.fixture(scope="module", autouse=True)
def system(recorded_scenario, holder, other_holder, customer, operator):
    """A cluster that is 40 days old. The holder has 3/8 of its shares."""
    for investor in (holder, other_holder):
        recorded_scenario.attest(investor)
    recorded_scenario.live_cluster([holder, other_holder], [375 * SHARE, 625 * SHARE])
    for payer in (customer, operator):
        recorded_scenario.give_usd(payer, 10**6 * USD)
    days_later(40)
    return recorded_scenario.system


@pytest.fixture(scope="module")
def share(system):
    return system.share_at(system.registry.cluster(1).share)


def date_in(days):
    return utc(chain.pending_timestamp + days * DAY)[:10]


def stream_days(share):
    """The whole days for which the stream still runs, from the newest block."""
    ends, _ = share.streamEnds()
    return (ends[-1] - chain.blocks.head.timestamp) // DAY


def test_pay__no_days__distributes_and_streams_for_a_month(terminal, system, share, customer):
    result = terminal.run("income pay 1 --dollars 50000", customer)

    said = result.stdout + result.stderr
    assert "streams for 31 days" in said
    assert "income distribute" not in said
    assert "keeper" not in said
    assert system.waterfall.state(1).undistributed == 0
    assert stream_days(share) == 31


def test_pay__earlier_income_waits__gives_its_own_split(terminal, customer):
    terminal.ok(f"income pay 1 --dollars 7000 --first-day {date_in(-1)}", customer)

    paid = terminal.json("income pay 1 --dollars 50000", customer)

    levels = ("operatorUsd6", "tranchesUsd6", "reserveUsd6", "holdersUsd6")
    assert sum(int(paid[level]) for level in levels) == 50_000 * USD


def test_pay__one_stated_day__waits_for_a_distribution(terminal, system, customer):
    terminal.ok(f"income pay 1 --dollars 50000 --first-day {date_in(-1)}", customer)

    assert system.waterfall.state(1).undistributed == 50_000 * USD


@pytest.mark.parametrize(
    ("header", "row", "count"),
    [("", "", 31), (",period start,period end", ",{first},{last}", 10)],
    ids=["a bank's row", "an invoice"],
)
def test_import__a_line__streams_for_its_days(
    terminal, share, operator, tmp_path, header, row, count
):
    period = row.format(first=date_in(-10), last=date_in(-1))
    path = tmp_path / "income.csv"
    path.write_text(f"date,amount,reference{header}\n{date_in(0)},20000,INV-1{period}\n")

    terminal.ok(f"income import 1 {path}", operator)

    assert stream_days(share) == count


def test_sales__an_invoice_for_a_week__keeps_its_note(terminal, share, operator):
    days = f"--first-day {date_in(-7)} --last-day {date_in(-1)}"
    terminal.ok(f"income pay 1 --dollars 20000 {days} --model smol --output-tokens 5000", operator)

    assert stream_days(share) == 7
    assert "smol" in terminal.ok("cluster sales 1")


def test_portfolio__ten_days_into_an_invoice__shows_the_same_stream_everywhere(
    terminal, share, customer, holder, get
):
    holders_usd6 = int(terminal.json("income pay 1 --dollars 50000", customer)["holdersUsd6"])
    paid_at = chain.blocks.head.timestamp
    ((ends_at,), _) = share.streamEnds()
    chain.mine(timestamp=paid_at + 10 * DAY)

    portfolio = terminal.json("portfolio view", holder)

    streaming = portfolio["streaming"]
    own_usd6 = holders_usd6 * 3 / 8
    assert streaming["until"] == ends_at
    assert streaming["instalmentsUsd6"] == "0"
    assert int(streaming["perDayUsd6"]) == pytest.approx(
        own_usd6 * DAY / (ends_at - paid_at), abs=1
    )
    assert int(streaming["toComeUsd6"]) + int(portfolio["earnedUsd6"]) == pytest.approx(
        own_usd6, abs=2
    )
    text = " ".join(terminal.ok("portfolio view", holder).split())
    assert f"still to stream, until {utc(ends_at)}" in text
    (answer,) = get(f"/v1/portfolio/{holder}")
    assert answer.json()["streaming"]["until"] == ends_at


def by_the_manual(payments, now):
    """The holder's income: each payment streams evenly until the midnight after its 31 days."""
    streamed = Fraction()
    for paid_at, holders_usd6 in payments:
        ends_at = -(-(paid_at + 31 * DAY) // DAY) * DAY
        streamed += Fraction(holders_usd6 * (min(now, ends_at) - paid_at), ends_at - paid_at)
    return streamed * 3 / 8


def test_invoices__four_months_with_weekly_claims__follow_the_manual_on_every_day(
    terminal, system, share, customer, holder, deployment
):
    """The customer pays each month's rent on the 3rd of the next, at a later hour each time."""
    year = datetime.fromtimestamp(chain.pending_timestamp, UTC).year + 1
    first_payday = datetime(year, 1, 3, tzinfo=UTC)
    chain.mine(timestamp=int(first_payday.timestamp()))
    # Pays the running costs of the time before, and nothing to the holders.
    arrears_usd6 = system.waterfall.state(1).operatorShortfall
    system.stablecoin.approve(system.waterfall, arrears_usd6, sender=customer)
    system.waterfall.receiveIncome(1, arrears_usd6, 0, bytes(32), sender=customer)
    payments = []
    earned_usd6 = []

    for number in range(121):
        today = first_payday + timedelta(days=number)
        chain.mine(timestamp=int(today.timestamp()) + today.month * 4 * 3_600)
        earned_usd6.append(share.earnedUsd6(holder))
        if today.day == 3 and today.month <= 4:
            last_day = today - timedelta(days=3)
            days = f"--first-day {last_day:%Y-%m}-01 --last-day {last_day:%F}"
            paid = terminal.json(f"income pay 1 --dollars {30_000 + number} {days}", customer)
            payments.append((chain.blocks.head.timestamp, int(paid["holdersUsd6"])))
        if number % 7 == 6:
            terminal.ok("income claim", holder)
            exact_usd6 = by_the_manual(payments, chain.blocks.head.timestamp)
            assert exact_usd6 - 1 <= system.stablecoin.balanceOf(holder) <= exact_usd6

    daily_usd6 = min(holders_usd6 for _, holders_usd6 in payments) * 3 / 8 / 32
    assert min(later - earlier for earlier, later in pairwise(earned_usd6)) >= daily_usd6
    result = asyncio.run(audited(system, deployment=deployment))
    assert {finding.outcome for finding in result.findings} == {Outcome.AGREES}


def test_audit__a_payment_ends_off_the_rule__differs(terminal, system, customer, deployment):
    terminal.ok("income pay 1 --dollars 50000", customer)
    topic = contract_abi("ClusterShare").events["StreamFunded"].topic

    def an_hour_later(log):
        if log.topics[0] != topic:
            return [log]
        ends_at = int.from_bytes(log.data[32:64]) + 3_600
        return [replace(log, data=log.data[:32] + ends_at.to_bytes(32) + log.data[64:])]

    result = asyncio.run(audited(system, deployment=deployment, change=an_hour_later))

    lines = [line for finding in result.findings for line in finding.lines]
    assert "payments with a wrong end" in {line.name for line in lines if not line.agrees}
