"""allocations.py: lists of shares, refused with row and reason."""

from pathlib import Path

import pytest

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import Duplicated, InvalidInput, TableRefused
from rackstream.domain.signing.codec import to_address
from rackstream.own.shares.allocations import read_allocations

SHARE = 10**6
ANN = to_address(b"\x01" * 20)
BOB = to_address(b"\x02" * 20)


def _write(tmp_path: Path, text: str) -> Path:
    path = tmp_path / "list.csv"
    path.write_text(text)
    return path


def test_read_allocations__list_with_bom_and_spaces__is_in_millionths_of_a_share(tmp_path):
    path = _write(tmp_path, f"\ufeffwallet,name,shares\n{ANN},Ann,1.5\n {BOB.lower()} ,Bob, 1000\n")

    assert read_allocations(path) == {ANN: 1_500_000, BOB: 1_000 * SHARE}


def test_read_allocations__alias__is_its_accounts_address(tmp_path, accounts):
    path = _write(tmp_path, f"wallet,shares\nTEST::2,1\n{ANN},2\nTotal,3\n")

    assert read_allocations(path) == {accounts[2].address: 1 * SHARE, ANN: 2 * SHARE}


def test_read_allocations__title_semicolons_and_decimal_commas__are_understood(tmp_path):
    text = (
        f"Allotment, first closing;\n;\nWallet;Shares\n{ANN};1000,5\n{BOB};2.000\nTotal;3.000,5\n"
    )

    assert read_allocations(_write(tmp_path, text)) == {ANN: 1_000_500_000, BOB: 2_000 * SHARE}


def test_read_allocations__holder_called_total__is_a_holder(tmp_path, accounts):
    path = _write(tmp_path, f"name,wallet,shares\nAnn,{ANN},1\nTotal,TEST::2,1\nTotal,,2\n")

    assert read_allocations(path) == {ANN: 1 * SHARE, accounts[2].address: 1 * SHARE}


@pytest.mark.parametrize(
    ("part", "whole"),
    [("Subtotal", "Total"), ("Total Series A", "Total issued"), ("Sub-total", "Total shares:")],
)
def test_read_allocations__sums_of_classes__are_checked_and_skipped(tmp_path, part, whole):
    text = f"holder,wallet,shares\nA,{ANN},100\n{part},,100\nB,{BOB},10\n{part},,10\n{whole},,110\n"

    assert read_allocations(_write(tmp_path, text)) == {ANN: 100 * SHARE, BOB: 10 * SHARE}
    with pytest.raises(InvalidInput, match="the total in row 5 is 11"):
        read_allocations(_write(tmp_path, text.replace(",,10\n", ",,11\n")))


def test_read_allocations__other_names__are_given_by_the_layout(tmp_path):
    path = _write(tmp_path, f'Wallet address,Units\n{ANN},"7,500"\n')

    assert read_allocations(path, Layout.parse("shares=units,decimal=point")) == {
        ANN: 7_500 * SHARE
    }


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("wallet,amount\n", "row 1: column shares is missing; the header is 'wallet,amount'"),
        ("", "row 1: the file is empty"),
        ("Wallet;Shares\n", "at least one allocation"),
        (f"wallet,shares\n{ANN},1\n0x12,1\n", "wallet in row 3 is '0x12'"),
        (
            f"wallet,shares\n{ANN},1\nnobody,1\n",
            "wallet in row 3 is 'nobody', expected an address, or",
        ),
        (f"wallet,shares\n{ANN},many\n", "shares in row 2 is 'many'"),
        (f"wallet,shares\n{ANN},\n", "shares in row 2 is ''"),
        (f"wallet,shares\n{ANN}\n", "row 2: the row has 1 cell, but the header has 2"),
        (f'wallet,shares\n{ANN},"2,75"\n', "shares in row 2 is '2,75', expected 2.75 or 275"),
        (
            f"wallet,shares\n{ANN},2,75\n",
            "row 2: the row has 3 cells, but the header has 2: put quotes",
        ),
        (f"wallet;shares\n{ANN};1,234\n", "shares in row 2 is '1,234', expected 1.2340 or 1234"),
        (f"wallet;shares\n{ANN};1.234\n", "shares in row 2 is '1.234', expected 1.2340 or 1234"),
        (
            f"wallet;shares\n{ANN};1,5\n{BOB};1.5\n",
            "decimal comma in row 2 and a decimal point in row 3",
        ),
        (f"wallet,shares (thousands)\n{ANN},1\n", "column 'shares (thousands)' is in 'thousands'"),
        (f"wallet,shares\n{ANN},1.23457E+11\n", "in full: a spreadsheet has rounded it"),
        (f"wallet,shares\n{ANN},1\n\nTotal,2\n", "the total in row 4 is 2, but the rows above"),
        (f"wallet,shares\n{ANN},1\n,2\n", "wallet in row 3 is ''"),
        (f"wallet,name,shares\n{ANN},Ann,1\n,Total Ltd,1\n", "wallet in row 3 is ''"),
    ],
)
def test_read_allocations__bad_list__is_refused_with_the_row(tmp_path, text, message):
    with pytest.raises(InvalidInput) as caught:
        read_allocations(_write(tmp_path, text))

    assert message in str(caught.value)


def test_read_allocations__a_price_shows_the_decimal_point__commas_separate_thousands(tmp_path):
    text = f'wallet,shares,Price per share\n{ANN},"7,500",$1.20\n'

    assert read_allocations(_write(tmp_path, text)) == {ANN: 7_500 * SHARE}
    with pytest.raises(InvalidInput, match="decimal=point"):
        read_allocations(_write(tmp_path, text.replace("$1.20", "$12")))


def test_read_allocations__bad_cell_and_doubtful_column__are_reported_together(tmp_path):
    with pytest.raises(TableRefused, match=r"(?s)ignore=Round=Seed.*shares in row 2 is 'many'"):
        read_allocations(_write(tmp_path, f"wallet,shares,Round\n{ANN},many,Seed\n"))


def test_read_allocations__wallet_twice__is_refused(tmp_path):
    with pytest.raises(Duplicated, match=f"row 3: wallet {ANN} occurs twice: add up"):
        read_allocations(_write(tmp_path, f"wallet,shares\n{ANN},1\n{ANN.lower()},2\n"))


def test_read_allocations__no_file__is_refused(tmp_path):
    with pytest.raises(TableRefused, match="No such file"):
        read_allocations(tmp_path / "none.csv")
