"""Holders' names, from the list that admits them."""

import pytest

from rackstream.base.tables.layout import Layout
from rackstream.domain.errors import Duplicated, TableRefused
from rackstream.kit.cli.accounts import find_signer
from rackstream.own.shares.names import read_names

ALICE = find_signer("TEST::1").address
BOB = find_signer("TEST::2").address


@pytest.fixture
def said():
    return []


@pytest.fixture
def names_in(tmp_path, said):
    def read(text, *, encoding="utf-8", layout=""):
        path = tmp_path / "investors.csv"
        path.write_text(text, encoding=encoding)
        return read_names(path, Layout.parse(layout), find=find_signer, say=said.append)

    return read


def test_read_names__admission_list_with_a_status_and_a_total__has_each_name(names_in, said):
    names = names_in(
        f"Name,Wallet,Status,Shares\nZoë  Ng,{ALICE},rejected,5\nBob,TEST::2,,7\nTotal,,,12\n"
    )

    assert names == {ALICE: "Zoë Ng", BOB: "Bob"}
    assert said == []


def test_read_names__first_and_last_name__are_joined(names_in):
    assert names_in(f"wallet,last name,first name\n{ALICE},Ng,Zoë\n{BOB},,\n") == {ALICE: "Zoë Ng"}


def test_read_names__a_formula_has_failed__leaves_only_that_name_out(names_in):
    assert names_in(f"wallet,name\n{ALICE},#N/A\n{BOB},Bob\n") == {BOB: "Bob"}


@pytest.mark.parametrize(("name", "encoding"), [("Zoë", "cp1252"), ("Zo\ufffd", "utf-8")])
def test_read_names__not_decodable__leaves_the_name_out_and_names_its_row(
    names_in, said, name, encoding
):
    names = names_in(f"wallet,name\n{BOB},Bob\n{ALICE},{name}\n", encoding=encoding)

    assert names == {BOB: "Bob"}
    (note,) = said
    assert "row 3" in note


def test_read_names__control_characters__cannot_reach_a_terminal(names_in):
    assert names_in(f'wallet,name\n{ALICE},"A\x1b[2J\nB"\n') == {ALICE: "A\ufffd[2J B"}


def test_read_names__unknown_heading__needs_a_layout(names_in):
    text = f"wallet,Anleger\n{ALICE},Alice\n"

    with pytest.raises(TableRefused, match="add name=COLUMN to --layout"):
        names_in(text)
    assert names_in(text, layout="name=Anleger") == {ALICE: "Alice"}


def test_read_names__two_rows_for_a_wallet__is_refused(names_in):
    with pytest.raises(Duplicated):
        names_in(f"wallet,name\n{ALICE},Alice\n{ALICE},Bob\n")
