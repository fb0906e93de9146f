"""A layout reads what a table does not explain, and errors name the setting that helps."""

import pytest

from rackstream.base.tables.columns import Column
from rackstream.base.tables.layout import Layout
from rackstream.base.tables.rows import Rows
from rackstream.domain.errors import TableRefused

COLUMNS = (Column("value", ("value", "load")), Column("at", ("at",)))


def read_value_and_at(text: str, layout: str = "") -> list[tuple[str, ...]]:
    return [cells for _, cells in Rows(text.splitlines(True), COLUMNS, Layout.parse(layout))]


@pytest.mark.parametrize(
    ("text", "layout"),
    [
        ("Load,At\n1,2", ""),
        ("value \uff08%\uff09,at\n1,2", ""),
        ('// log\n[\n{"at": 2, "value": 1},\n]', ""),
        ("load,value,at\n9,1,2", ""),
        ("Load,At\nvalue,at\n1,2", ""),
        ("At (CET);End (CET);Value (EUR)\n2;3;1", ""),
        ('"busy, net",when\n1,2', "value=busy, net, at=When"),
        ("value (a),value (b),at\n9,1,2", "value=Value (B)"),
        ("value,value,at\n9,1,2", "value=#2"),
        ("x,2,1", "at=#2,value=#3"),
        ("Report\nname;a;b\n1,5;2;1", "at=#2,value=#3"),
        ("value,at,node,kind\n9,2,A,x\n1,2,A,y\n9,2,B,y", "only=node=A,only=kind=y"),
        ('{"at": 2, "usage": {"value": 1}}\n\n{"note": null}', ""),
    ],
)
def test_rows__usual_names_or_a_layout__find_the_columns(text, layout):
    assert read_value_and_at(text, layout) == [("1", "2")]


@pytest.mark.parametrize(
    ("text", "layout", "words"),
    [
        ("busy,at\n1,2", "", "the header is 'busy,at': add value=NAME to --layout"),
        ("sep=,\nbusy,when\n", "", "the header is 'busy,when'"),
        ("1,2\n3,4", "", "no header, it begins with '1,2': add 'value=#N,at=#N' to --layout"),
        ("value,value,at\n", "", "add value=NAME or 'value=#1' to --layout"),
        ("value,at\n1,2", "value=busy", "column 'busy' is missing"),
        ("value,at\n1,2", "value=#3", "column '#3' is missing"),
        ("value,at\n1,2", "value=at", "would be read as two different fields"),
        ("value,at\n1,2", "only=node=A", "column 'node' is missing"),
        ("value,at,node\n1,2,B", "only=node=A", "no row has node 'A'; the first rows have 'B'"),
        ("", "valeu=x", "unknown key 'valeu'; the keys for this file's columns are value, at"),
        ("", "dates=us", "expected day-first or month-first or year-first"),
        ("", "value", "expected KEY=VALUE"),
        ("", "only=node", "expected only=COLUMN=VALUE"),
        ("", "at=a,at=b", "has at twice"),
        ('[{"at": 2, "value": 1}]', "", "row 1: the file is JSON, but"),
    ],
)
def test_rows__columns_unclear__names_cause_and_setting(text, layout, words):
    with pytest.raises(TableRefused) as refused:
        read_value_and_at(text, layout)
    assert words in str(refused.value)


def test_unit_of__unit_in_the_layout__replaces_the_headers():
    units = {"s": 1_000, "ms": 1}
    with pytest.raises(TableRefused, match=r"add 'at=#2 \(s\)' to --layout"):
        Rows(["value,at (local)"], COLUMNS).unit_of("at", units)
    for layout in ("at=#2 (ms)", "at=at (ms)"):
        rows = Rows(["value,at (local)"], COLUMNS, Layout.parse(layout))
        assert rows.unit_of("at", units) == units["ms"]
    assert Rows(["value,at_ms"], COLUMNS).unit_of("at", units) == units["ms"]
