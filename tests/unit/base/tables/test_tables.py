"""A table gives the same rows however it is saved, or is refused with cause and row."""

import gzip
import zipfile
from datetime import datetime
from io import BytesIO
from itertools import chain, repeat
from pathlib import Path

import pytest
from openpyxl import Workbook

from rackstream.base.tables import files, workbook
from rackstream.base.tables.columns import Column
from rackstream.base.tables.files import table_lines
from rackstream.base.tables.layout import Layout
from rackstream.base.tables.rows import Rows
from rackstream.domain.errors import TableRefused

COLUMNS = (Column("value", ("value",)), Column("at", ("at",)))
PLAIN_CSV = "name,value,at\nZoë,1.5,60\nBob,2,120\n"
PLAIN_ROWS = [(2, ("1.5", "60")), (3, ("2", "120"))]


def read_rows(path: Path, content: bytes, layout: str = "") -> list[tuple[int, tuple[str, ...]]]:
    path.write_bytes(content)
    given = Layout.parse(layout)
    return list(Rows(table_lines(path, COLUMNS, given), COLUMNS, given))


def xlsx_of(*sheets: list[list[object]], formats: dict[str, str] | None = None) -> bytes:
    """A workbook with these rows; `formats` are those of the first sheet's cells."""
    made = Workbook()
    made.remove(made.active)
    for number, rows in enumerate(sheets):
        sheet = made.create_sheet(f"Sheet {number + 1}")
        for row in rows:
            sheet.append(row)
    for cell, number_format in (formats or {}).items():
        made.worksheets[0][cell].number_format = number_format
    content = BytesIO()
    made.save(content)
    return content.getvalue()


@pytest.mark.parametrize(
    "encoding", ["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-16-be", "utf-32"]
)
@pytest.mark.parametrize("is_compressed", [False, True])
def test_table__any_unicode__has_the_same_rows(tmp_path, encoding, is_compressed):
    content = PLAIN_CSV.encode(encoding)
    content = gzip.compress(content) if is_compressed else content
    assert read_rows(tmp_path / "a.csv", content) == PLAIN_ROWS


@pytest.mark.parametrize("separator", [",", ";", "\t", "|"])
@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
def test_table__any_separator_and_line_end__has_the_same_rows(tmp_path, separator, line_end):
    text = PLAIN_CSV.replace(",", separator).replace("\n", line_end)
    assert read_rows(tmp_path / "a.csv", text.encode()) == PLAIN_ROWS


@pytest.mark.parametrize(
    ("text", "skipped"),
    [
        ("Report, 2024\n,,\nNAME, Value ,At\nZoë,1.5,60\nBob,2,120\n", 2),
        ("sep=,\n# by hand\nname,value (%),at [s]\n,%,s\nZoë,1.5,60\nBob,2,120\n", 3),
        ('"name","value","at"\n"Zoë", "1.5", "60"\n"Bob", "2", "120"\n,,\n   \n', 0),
        ("name,value,at,\nZoë,1.5,60,\nBob,2,120,\n", 0),
        ("```csv\nname,value,at\nZoë,1.5,60\nBob,2,120\n```\n", 1),
    ],
)
def test_table__titles_units_and_empty_rows__are_skipped(tmp_path, text, skipped):
    assert read_rows(tmp_path / "a.csv", text.encode()) == [
        (row + skipped, cells) for row, cells in PLAIN_ROWS
    ]


def test_table__names_that_differ_in_case__are_told_apart(tmp_path):
    """The columns "value" and "at" are read. Each row comes with its line number."""
    assert read_rows(tmp_path / "a.csv", b"Value,value,at\n1,2,3\n") == [(2, ("2", "3"))]


def test_workbook__cells__are_what_the_sheet_shows(tmp_path):
    """Each row is read as (row number, (value, at))."""
    rows: list[list[object]] = [
        ["Report"],
        [],
        ["at", "value"],
        [datetime(2023, 11, 14, 22, 13, 20), 0.1725],  # noqa: DTZ001
        [1_700_000_000_000, 0.1 + 0.2],
        ["text\nin two lines", 17.0],
        [None, None],
        ["no value"],
        [True, 1234567890.123456],
    ]
    formatted = xlsx_of(rows, formats={"B4": "0.00%", "B6": '0" %"'})
    assert read_rows(tmp_path / "A.XLSX", formatted) == [
        (4, ("17.2500%", "2023-11-14 22:13:20")),
        (5, ("0.3", "1700000000000")),
        (6, ("17", "text\nin two lines")),
        (8, ("", "no value")),
        (9, ("1234567890.123456", "TRUE")),
    ]


def test_workbook__several_sheets_in_a_file_named_csv__reads_the_one_with_the_columns(tmp_path):
    at = datetime(2023, 11, 14, 22, 13, 20)  # noqa: DTZ001
    rows: list[list[object]] = [["Report"], [], ["at", "value"], [at, 0.1725]]
    content = xlsx_of([["notes"]], rows, [["value"]])

    assert read_rows(tmp_path / "a.csv", content)[0] == (4, ("0.1725", "2023-11-14 22:13:20"))


def test_workbook__csv_in_a_single_column__has_the_same_rows(tmp_path):
    content = xlsx_of([[line] for line in PLAIN_CSV.splitlines()])
    assert read_rows(tmp_path / "a.xlsx", content) == PLAIN_ROWS


def test_workbook__layout__chooses_the_sheet_and_leaves_numbers_as_they_are(tmp_path):
    content = xlsx_of([["value", "at"], [9, 9]], [["value", "at"], [1.234, "1.234"]])
    found = read_rows(tmp_path / "a.xlsx", content, "sheet=Sheet 2,decimal=comma")
    assert found == [(2, ("1,234", "1.234"))]
    with pytest.raises(TableRefused, match="no sheet 'May', only 'Sheet 1', 'Sheet 2'"):
        read_rows(tmp_path / "a.xlsx", content, "sheet=May")


def archive(*names: str) -> bytes:
    content = BytesIO()
    with zipfile.ZipFile(content, "w") as made:
        for name in names:
            made.writestr(name, "<x/>")
    return content.getvalue()


@pytest.mark.parametrize(
    ("content", "rule"),
    [
        (b"\xd0\xcf\x11\xe0\xa1\xb1", "an old Excel workbook (.xls), or one with a password: save"),
        (
            archive("mimetype", "content.xml"),
            "an OpenDocument file (.ods): save it as .xlsx or CSV",
        ),
        (archive("xl/workbook.bin"), "a binary Excel workbook (.xlsb)"),
        (archive("a.csv", "other.csv"), "the file is an archive: unpack it first"),
        (archive("xl/workbook.xml"), "the workbook is damaged"),
        (xlsx_of([["a"]])[:-300], "the workbook is damaged"),
        (gzip.compress(xlsx_of([["a"]])), "a workbook cannot be read from a .gz file"),
        (
            xlsx_of([["value", "at"]], [["value", "at"]]),
            "the sheets 'Sheet 1' and 'Sheet 2' both have the required columns:"
            " add 'sheet=Sheet 1' or",
        ),
        (b"<html><table>", "an HTML or XML file"),
        (b"PAR1....", "a Parquet file"),
        (b"value\n1\n", "row 1: column at is missing; the header is 'value': add at=NAME"),
        (b"1,2\n3,4\n", "row 1: the file has no header"),
        (b"value,at\n1,2\n1,2,3\n", "row 3: the row has 3 cells, but the header has 2: put quotes"),
        (b"value;at\n1;2\n1\n", "row 3: the row has 1 cell, but the header has 2"),
        (b'value,at\n1,2\n"1,2\n', "row 3: the file is not valid CSV"),
        (b"\xff\xfev\0a\0l\0u\0e\0,\0a\0t\0\n\0\0\xd8", "the text is not valid utf-16"),
        (b"value,at\n1\xa0500,2\n", """row 2: '1\ufffd500' is not UTF-8: save the file as "CSV"""),
        (b"value,at,Gr\xf6\xdfe\n1,2,3\n", "row 1: 'Gr\ufffd\ufffde' is not UTF-8"),
        (b" \n\n", "row 1: the file is empty"),
    ],
    # Archives contain the present time, which would make other names in each process.
    ids=lambda value: value if isinstance(value, str) else "file",
)
def test_table__not_readable__is_refused_with_cause_and_remedy(tmp_path, content, rule):
    with pytest.raises(TableRefused) as refused:
        read_rows(tmp_path / "a.csv", content)
    assert rule in str(refused.value)


def test_table__too_many_rows__is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(files, "MAX_ROWS", 2)
    with pytest.raises(TableRefused, match="row 3: more than 2 rows"):
        read_rows(tmp_path / "a.csv", PLAIN_CSV.encode())


def test_workbook__too_large__is_refused(tmp_path, monkeypatch):
    monkeypatch.setattr(workbook, "MAX_BYTES", 1_000)
    with pytest.raises(TableRefused, match="the limit is 1,000: save it as CSV"):
        read_rows(tmp_path / "a.xlsx", xlsx_of([["value", "at"]]))


@pytest.mark.parametrize(("limit", "words"), [("MAX_ROWS", "rows"), ("MAX_BYTES", "bytes")])
def test_table_lines__too_long__is_refused_before_the_first_line(
    tmp_path, monkeypatch, limit, words
):
    monkeypatch.setattr(files, limit, 100)
    (path := tmp_path / "a.gz").write_bytes(gzip.compress(b"value,at\n" + b"1,2\n" * 100))
    with pytest.raises(TableRefused, match=f"more than 100 {words}"):
        next(table_lines(path, COLUMNS))


def test_rows__endless_empty_rows__are_refused(monkeypatch):
    monkeypatch.setattr("rackstream.base.tables.rows.MAX_EMPTY_ROWS", 100)
    with pytest.raises(TableRefused, match="row 102: more than 100 empty rows"):
        list(Rows(chain(["value,at\n"], repeat("\n")), COLUMNS))


def test_table__endless_line__is_refused_before_it_is_read(tmp_path):
    content = gzip.compress(b"value,at\n" + b"1" * 50_000_000)
    with pytest.raises(TableRefused, match="row 2: the line has more than 16,000,000 characters"):
        read_rows(tmp_path / "a.csv.gz", content)


@pytest.mark.parametrize("padding", ["", "x"])
def test_table__a_long_cell__is_refused_only_if_it_is_read(tmp_path, padding):
    """Only the columns "value" and "at" are read. The row's third cell is the long one."""
    row = '1,2,"' + padding + '""' * 600_000 + '"\n'
    path = tmp_path / "a.csv"
    assert read_rows(path, f"value,at,prompt\n{row}".encode()) == read_rows(
        path, b"value,at\n1,2\n"
    )
    with pytest.raises(TableRefused, match="row 2: the cells to read have 600,00"):
        read_rows(path, f"value,prompt,at\n{row}".encode())
