"""A statement stops once, and the advice that it prints first gives the right sum."""

import re
import shlex
from functools import partial

import pytest

from rackstream.base.tables.questions import TableUnclear
from rackstream.domain.errors import TableRefused
from rackstream.own.income.statement_file import read_statement
from rackstream.own.income.statements.choices import Choices, Condition

TODAY = 20_830
USD = 10**6
BANK = "Date,Description,Transaction Amount\n2026-12-01,ACH deposit from ACME,700.00\n"


@pytest.fixture
def reader(tmp_path):
    def reader(text):
        (tmp_path / "income.csv").write_text(text, "utf-8")
        return partial(read_statement, tmp_path / "income.csv", TODAY)

    return reader


def amounts(result):
    lines, _ = result
    return [line.usd6 // USD for line in lines]


@pytest.mark.parametrize(
    "description",
    [
        "Deposit from Business Savings XXXXXXX3308",
        "Online Transfer from CHK ...1234 transaction#: 99",
        "TRANSFER FROM ACCT 4410",
        "TFR FRM MMA0042",
        "Transfer from x7712",
        "Transfer from 00123456",
        "Funds from account ending in 9921",
        "High Yield Savings xx9921",
        "Übertrag Tagesgeld",
    ],
)
def test_read_statement__own_transfer__asks_and_first_advises_to_drop_it(reader, description):
    read = reader(f"{BANK}2026-12-02,{description},9000.00\n")

    with pytest.raises(TableUnclear) as unclear:
        read()
    _, condition = shlex.split(re.search("add (.*)", unclear.value.remedy)[1])

    assert amounts(read(choices=Choices(conditions=[Condition.parse(condition)]))) == [700]


@pytest.mark.parametrize("description", ["Wire from Union Savings Bank", "BOLT pays to checking"])
def test_read_statement__a_customer_whose_text_names_an_account__passes(reader, description):
    assert amounts(reader(f"{BANK}2026-12-02,{description},90.00\n")()) == [700, 90]


def test_read_statement__a_row_without_a_date__needs_none_unless_it_may_count(reader):
    text = "Date,ID,State,Amount\n2026-12-01,T-1,COMPLETED,700.00\n,T-2,REVERTED,50.00\n"

    assert amounts(reader(text)()) == [700]
    with pytest.raises(TableRefused, match="if it does not count, add --where 'State!=HELD'"):
        reader(text.replace("REVERTED", "HELD"))()


def test_read_statement__another_currency__the_remedy_names_its_column(reader):
    read = reader("Date,Currency Code,Amount\n2026-12-01,USD,700.00\n2026-12-02,EUR,50.00\n")

    with pytest.raises(TableRefused, match="add 'only=Currency Code=USD' to --layout"):
        read()


def test_read_statement__paid_invoices_with_a_balance_of_zero__draw_no_warning(reader):
    rows = "2026-12-01,INV-1,700.00,0.00,Net 30\n2026-12-02,INV-2,50.00,0.00,Net 15\n"

    _, summary = reader(f"Date,Invoice,Total,Balance,Payment Terms\n{rows}")()

    assert summary.warnings == summary.doubts == []
