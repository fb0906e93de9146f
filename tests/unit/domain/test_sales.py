"""Sales add up to the chain's income, and notes survive any calldata."""

from fractions import Fraction
from random import Random

import pytest

from rackstream.domain.errors import InvalidInput
from rackstream.domain.revenue.revenue_audit import Payment, Source
from rackstream.domain.revenue.sale_note import SaleNote, find_notes
from rackstream.domain.revenue.sales import Sale, SaleSource, cost_per_million_tokens_up, reconcile

DAYS = range(10, 15)


def collected(day, usd6, gateway="ours"):
    fees = {"fees_usd6": usd6 // 10, "royalties_usd6": usd6 // 25}
    return Payment(24 * day, None, usd6, Source.INFERENCE, gateway=gateway, **fees)


def charged(day, usd6):
    return Sale(day=day, source=SaleSource.GATEWAY, income_usd6=usd6, model="m", input_tokens=10**6)


def test_reconcile__any_reports__add_up_to_what_the_cluster_received():
    draw = Random(1).randrange
    for _ in range(300):
        payments = [collected(draw(5, 15), draw(500), "ab"[draw(2)]) for _ in range(draw(9))]
        reported = [charged(draw(5, 17), draw(500)) for _ in range(draw(9))]

        sales = reconcile(DAYS, payments, reported, {"a"})

        net = sum(paid.amount_usd6 - paid.fees_usd6 for paid in payments if paid.day in DAYS)
        apart = sales.uncollected_usd6 + sales.fees_usd6 + sales.royalties_usd6
        assert sales.income_usd6 + sales.earlier_usd6 - apart == sales.received_usd6 == net
        assert min(sales.uncollected_usd6, sales.earlier_usd6) >= 0


def test_reconcile__collections_after_midnight__leave_only_strangers_unexplained():
    """The period begins on day 10. Each day's charges are collected on the next."""
    payments = [
        collected(day=10, usd6=100),
        collected(day=11, usd6=20),
        collected(day=11, usd6=3, gateway="other"),
    ]

    sales = reconcile(
        DAYS, payments, [charged(day=9, usd6=100), charged(day=10, usd6=25)], {"ours"}
    )

    rows = [(row.day, row.source, row.income_usd6) for row in sales.rows]
    assert rows == [(10, "gateway", 25), (11, "unexplained", 3)]
    assert sales.earlier_usd6 == 100
    assert sales.uncollected_usd6 == 25 - 20


def test_cost_per_million_tokens__beside_rent__is_the_tokens_share_of_finished_days():
    """On day 10, a million tokens bring three quarters of the income, and so bear 60 of its
    cost."""
    payments = [Payment(24 * 10, "lessee", 100)]
    sales = reconcile(DAYS, payments, [charged(day=10, usd6=300), charged(day=14, usd6=999)], ())
    costs = {10: Fraction(80), 11: Fraction(80)}

    assert cost_per_million_tokens_up(sales, payments, costs) == 80 * 300 // (300 + 100)


def test_find_notes__a_batch__gives_each_call_its_own_note():
    """The four calls end in a padded note, none, a damaged one and a truncated one."""
    note = SaleNote("Qwen3-模型", 0, None, 7)
    endings = [note.pack() + bytes(9), b"", note.pack()[:-1] + b"\xff", note.pack()[:-1]]
    batch = b"else(1)" + note.pack() + b"".join(b"call(1)" + ending for ending in endings)

    assert find_notes(batch, b"(1)", {b"call": 0}) == [note, None, None, None]


def test_find_notes__a_call_with_a_further_argument__finds_the_note_behind_it():
    note = SaleNote("smol", 1, 2, 3)
    batch = b"over(1)31" + note.pack() + b"call(1)"

    assert find_notes(batch, b"(1)", {b"call": 0, b"over": 2}) == [note, None]


@pytest.mark.parametrize(
    "fields",
    [
        pytest.param([" "], id="blank model"),
        pytest.param(["a\x1b[2J"], id="control character"),
        pytest.param(["é" * 101], id="long model"),
        pytest.param(["a", -1], id="negative tokens"),
        pytest.param(["a", 0, 2**64], id="too many tokens"),
    ],
)
def test_note__out_of_bounds__is_refused(fields):
    with pytest.raises(InvalidInput):
        SaleNote(*fields)
