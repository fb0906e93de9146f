"""A statement's summary, checked as a reader with a calculator would."""

import random
from dataclasses import replace
from decimal import Decimal
from itertools import pairwise

import pytest

from rackstream.domain.revenue.ledger.work import GpuTime
from rackstream.invest.portfolios.earnings import HolderPosition, StreamPosition
from rackstream.invest.portfolios.ledger import EntryKind, LedgerEntry
from rackstream.invest.statement.cluster_months import ClusterTotals, Figures, Moment
from rackstream.invest.statement.income_statement import ClusterMonths, PaymentKind, Trade
from rackstream.invest.statement.summary import summary_of
from tests.support.contracts.scenario import USD
from tests.unit.invest.statement.test_files import SHARE, STATEMENT

SEED = 20270105
MONTHS = [f"2026-{month:02d}" for month in range(1, 9)]
CENT = Decimal("0.01")


def random_moment(rng):
    def usd6():
        return rng.randrange(1_000 * USD)

    cluster = ClusterTotals(
        final_hours=0,
        gpu_time=GpuTime(0, 0, 0, 0, 0),
        received_usd6=usd6(),
        revenue_earned_usd6=0,
        from_sale_usd6=usd6(),
        costs_usd6=usd6(),
        lenders_usd6=usd6(),
        reserve_usd6=usd6(),
        holders_usd6=usd6(),
        passed_on_usd6=usd6(),
        stream=StreamPosition(0, 0, 0, funded_usd6=usd6(), unstreamed_usd6=usd6()),
    )
    return Moment(cluster, HolderPosition(0, 0, earned_usd6=usd6()), claimed_usd6=usd6())


@pytest.fixture(scope="module")
def cluster():
    """Eight months, in which every amount has fractions of a cent."""
    rng = random.Random(SEED)
    moments = [random_moment(rng) for _ in range(len(MONTHS) + 1)]
    months = (Figures.between(*ends) for ends in pairwise(moments))
    return ClusterMonths(
        share=SHARE,
        months=dict(zip(MONTHS, months, strict=True)),
        total=Figures.between(moments[0], moments[-1]),
    )


@pytest.fixture(scope="module")
def lines(cluster):
    """Each label with its cells, from both tables of the cluster."""
    _, _, first, second = summary_of(replace(STATEMENT, clusters=[cluster])).sections
    assert second.heads == ["Jul 2026", "Aug 2026", "Rounding", "Whole period"]
    return [
        (left.label, [*left.cells, *right.cells])
        for left, right in zip(first.lines, second.lines, strict=True)
    ]


@pytest.mark.parametrize(
    ("first", "last"),
    [
        ("Revenue paid in", "Holders’ part"),
        ("Holders’ part", "Streamed to all holders"),
        ("Earned by you: streamed × your shares ÷ all shares", "Unclaimed at the end"),
    ],
)
def test_summary_of__fractions_of_a_cent__each_column_adds_up(lines, first, last):
    labels = [label for label, _ in lines]
    block = lines[labels.index(first) : labels.index(last) + 1]

    *months, _, whole_period = zip(*(cells for _, cells in block), strict=True)
    for *terms, result in (*months, whole_period):
        assert sum(term.value for term in terms) == result.value
    label, left_over = block[-2]
    assert label == "Rounding"
    assert max(abs(cell.value) for cell in left_over if cell) <= len(block) * CENT


def test_summary_of__fractions_of_a_cent__the_months_add_up_to_the_rounded_total(lines, cluster):
    *months, rounding, total = (cell.value for cell in dict(lines)["Claimed"])

    assert sum(months) + rounding == total
    exact = [*cluster.months.values(), cluster.total]
    assert [*months, total] == [-(row.claimed_usd6 // 10_000) * CENT for row in exact]


def test_summary_of__two_claims__lists_each_as_its_receipt_does():
    (claim,) = STATEMENT.paid
    paid = [replace(claim, amount_usd6=usd6) for usd6 in (50_079_000, 1_006_000)]

    *_, claims = summary_of(replace(STATEMENT, paid=paid)).sections

    assert [str(line.cells[0]) for line in claims.lines] == ["$50.07", "$1.00", "$0.01", "$51.08"]
    assert [line.label for line in claims.lines[2:]] == ["Rounding", "All claims"]


def test_summary_of__purchases_and_a_sale__stand_apart_from_income():
    """STATEMENT has a claim of $1.50."""
    (claim,) = STATEMENT.paid

    def trade(kind, usd6):
        return Trade(claim.at, LedgerEntry(0, SHARE.cluster_id, kind, 1, usd6, claim.tx_hash))

    statement = replace(
        STATEMENT,
        paid=[claim, replace(claim, kind=PaymentKind.SALE, amount_usd6=60 * USD)],
        trades=[
            trade(EntryKind.PURCHASE, -100 * USD),
            trade(EntryKind.PURCHASE, -20 * USD),
            trade(EntryKind.SALE, 60 * USD),
        ],
    )

    income, capital, _, _ = (
        {line.label: str(line.cells[-1]) for line in section.lines}
        for section in summary_of(statement).sections
    )
    assert income["less claimed"] == "$1.50"
    assert capital == {"Purchases": "−$120.00", "Sales": "$60.00"}
