"""A refund follows the line that it names, whatever the filters and the bank's kinds of row."""

from collections import Counter

import pytest

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import TableRefused
from rackstream.own.income.statement_file import read_statement
from rackstream.own.income.statements.choices import Choices, Condition
from rackstream.own.income.statements.lines import Certainty

USD = 10**6
TODAY = 20_830

STRIPE = """id,Type,Source,Net,Currency,Created (UTC),Available On (UTC),Description
txn_1,charge,ch_1,3000.00,usd,2026-12-03,2026-12-05,Rack A
txn_2,charge,ch_2,2000.00,usd,2026-12-04,2026-12-06,Rack B
txn_3,refund,ch_1,-1000.00,usd,2026-12-14,2026-12-14,REFUND FOR CHARGE
txn_4,refund,ch_2,-500.00,usd,2026-12-15,2026-12-15,REFUND FOR CHARGE
"""
INVOICES = """date,reference,amount,cluster,memo
2026-12-01,INV-1,600.00,A,
2026-12-02,INV-2,900.00,B,
"""
SPLIT = INVOICES + "2026-12-01,INV-1,400.00,B,\n"
BANK = """Posting Date,Reference,Description,Amount,Type
12/14/2026,INV-72,ACME LABS,3300.00,ACH_CREDIT
"""
DISPUTES = """id,Created date (UTC),Converted Amount,Converted Amount Refunded,Converted Currency,\
Fee,Status,Disputed Amount,Dispute Status
ch_1,2026-10-14,1500.00,0.00,usd,40.00,Paid,{},{}
ch_2,2026-10-14,1500.00,0.00,usd,40.00,Paid,,
"""
UNNAMED_DISPUTES = """date,amount,disputed amount,dispute status
2026-10-14,1500.00,{},{}
2026-10-14,1500.00,,
"""


@pytest.fixture
def read(tmp_path):
    def read(text, where=None, only=None, layout=""):
        (tmp_path / "income.csv").write_text(text)
        choices = Choices(conditions=[Condition.parse(where)] if where else ())
        layout = Layout.parse(f"only={only}" if only else layout)
        lines, summary = read_statement(tmp_path / "income.csv", TODAY, layout, choices=choices)
        assert (
            summary.total_usd6
            == sum(max(line.usd6, 0) for line in lines) + summary.left_out.total()
        )
        return lines, summary

    return read


@pytest.fixture(params=["where", "only"])
def read_part(request, read):
    """Reads the rows with one value, by each of the two filters."""
    return lambda text, condition: read(text, **{request.param: condition})


def dollars(lines):
    """Net each credit with the line that it names."""
    assert unclear_dollars(lines) == []
    sums = Counter()
    for line in lines:
        sums[line.origins[0] if line.origins else line.reference] += line.usd6 / USD
    return sums


def unclear_dollars(lines):
    return [line.usd6 / USD for line in lines if line.certainty is Certainty.UNCLEAR]


@pytest.mark.parametrize(
    ("text", "condition", "expected"),
    [
        (STRIPE, "Description=Rack A", {"txn_1": 3_000 - 1_000}),
        (STRIPE, "Type=charge", {"txn_1": 3_000 - 1_000, "txn_2": 2_000 - 500}),
        (
            STRIPE + "txn_5,refund_failure,ch_1,1000.00,usd,2026-12-16,2026-12-16,\n",
            "Description=Rack A",
            {"txn_1": 3_000},
        ),
        (INVOICES + "2026-12-01,INV-1,-100.00,,\n", "cluster=A", {"INV-1": 500}),
        (INVOICES + "2026-12-09,INV-1,-100.00,Goodwill,\n", "cluster=A", {"INV-1": 500}),
        (
            INVOICES + "2026-12-09,CN-1,-100.00,,Credit note for INV-1\n",
            "cluster=A",
            {"INV-1": 500},
        ),
        (
            "date;reference;amount;cluster\n2026-12-01;INV-1;2.600,50;A\n2026-12-09;INV-1;-1.000;\n",
            "cluster=A",
            {"INV-1": 1_600.50},
        ),
    ],
    ids=["description", "type", "failed refund", "no label", "other label", "memo", "comma"],
)
def test_read_statement__a_filtered_refund_of_a_kept_line__is_deducted(
    read_part, text, condition, expected
):
    lines, summary = read_part(text, condition)

    assert dollars(lines) == expected
    assert summary.warnings == summary.doubts == []


@pytest.mark.parametrize(
    "text",
    [
        INVOICES + "2026-12-09,INV-2,-100.00,,Refund\n",
        INVOICES + "2026-12-09,CN-1,-100.00,,Refund\n",
        INVOICES + "soon,INV-2,-lots,B,Refund\n",
        INVOICES + "2026-12-09,INV-2,-100.00 EUR,B,Refund\n",
        INVOICES + '2026-12-09,INV-2,"-100,5",B,Refund\n',
        INVOICES + "2026-12-01,TRF-1,-600.00,B,\n",
        SPLIT + "2026-12-09,INV-1,-100.00,B,Refund\n",
        INVOICES + "2026-12-01,INV-1,-600.00,Receivable,\n2026-12-20,INV-1,-600.00,Bank,\n",
    ],
    ids=[
        "another line's refund",
        "no line's refund",
        "unreadable",
        "euros",
        "another decimal mark",
        "the same amount leaves",
        "the other part of a split invoice",
        "double entry",
    ],
)
def test_read_statement__a_filtered_row_for_no_kept_line__is_ignored_silently(read_part, text):
    lines, summary = read_part(text, "cluster=A")

    assert dollars(lines) == {"INV-1": 600}
    assert summary.warnings == summary.doubts == []


def test_read_statement__one_credit_note_for_two_clusters__deducts_only_the_kept_row(read_part):
    credits = (
        "2026-12-09,CN-1,-100.00,A,Refund of INV-1\n2026-12-09,CN-1,-70.00,B,Refund of INV-2\n"
    )

    lines, _ = read_part(INVOICES + credits, "cluster=A")

    assert dollars(lines) == {"INV-1": 600 - 100}


@pytest.mark.parametrize(
    "text",
    [
        SPLIT + "2026-12-09,INV-1,-100.00,,\n",
        INVOICES + "2026-12-09,CN-1,-100.00,,Refund of INV-1 and INV-2\n",
    ],
    ids=["a split invoice", "two invoices"],
)
def test_read_statement__a_filtered_refund_of_an_unknown_part__asks(read_part, text):
    lines, _ = read_part(text, "cluster=A")

    assert unclear_dollars(lines) == [-100]


def test_read_statement__a_filtered_refund_of_a_kept_line_in_euros__is_refused(read_part):
    with pytest.raises(TableRefused, match="row 4: it may take back a part of INV-1"):
        read_part(INVOICES + "2026-12-09,INV-1,-100.00 EUR,,\n", "cluster=A")


def test_read_statement__refunds_dropped_by_name__are_not_deducted(read):
    lines, _ = read(STRIPE, where="Type!=refund", only="Description=Rack A")

    assert dollars(read(STRIPE, where="Type!=refund")[0]) == {"txn_1": 3_000, "txn_2": 2_000}
    assert dollars(lines) == {"txn_1": 3_000}


@pytest.mark.parametrize("kind", ["Debit", "ACH_DEBIT", "Outgoing transfer"])
@pytest.mark.parametrize(("memo", "paid"), [("Refund of INV-72", 3_000), ("POWER BILL", 3_300)])
def test_read_statement__money_that_leaves__is_judged_by_its_memo(read, kind, memo, paid):
    lines, summary = read(BANK + f"12/20/2026,T-9,{memo},-300.00,{kind}\n")

    assert dollars(lines) == {"INV-72": paid}
    assert summary.warnings == summary.doubts == []


@pytest.mark.parametrize("kind", ["Debit", "ACH_DEBIT", "Withdrawal", "Outgoing transfer"])
@pytest.mark.parametrize(("memo", "usd"), [("ACH RETURN ACME LABS", 300), ("RETOUR 17", 3_300)])
def test_read_statement__a_return_that_names_no_line__is_unclear(read, kind, memo, usd):
    lines, _ = read(BANK + f"12/20/2026,,{memo},-{usd},{kind}")

    assert unclear_dollars(lines) == [-usd]


def test_read_statement__a_filter_hides_a_return__is_still_unclear(read_part):
    lines, _ = read_part(BANK + "12/20/2026,,ACH RETURN,-3300.00,ACH_DEBIT", "Type=ACH_CREDIT")

    assert unclear_dollars(lines) == [-3_300]


def test_read_statement__a_refund_of_a_charge_in_another_file__is_a_credit(read):
    lines, _ = read(STRIPE.replace("refund,ch_2", "refund,ch_0"))

    assert dollars(lines) == {"txn_1": 3_000 - 1_000, "txn_2": 2_000, "ch_0": -500}


@pytest.mark.parametrize(
    ("status", "deducted"),
    [("won", 0), ("warning_closed", 0), ("lost", 500), ("under_review", 500), ("", 500)],
)
def test_read_statement__a_dispute__is_deducted_unless_it_is_won(read, status, deducted):
    lines, _ = read(DISPUTES.format("500.00", status))

    assert dollars(lines)["ch_1"] == 1_500 - 40 - deducted
