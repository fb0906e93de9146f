"""docs/guides/first-quarter.md, followed as it is written."""

import csv
import re
import sys
from pathlib import Path

import openpyxl
import pytest

from tests.e2e.conftest import ROOT
from tests.support.cli.manual import Reader
from tests.support.servers.ports import standing_ports

GUIDE = ROOT / "docs/guides/first-quarter.md"
PROGRAMS = Path(sys.executable).parent


def printed_statement():
    """The last table of the guide, as each line's figures by its label."""
    table = GUIDE.read_text().partition("|--:|--:|--:|--:|\n")[2].partition("\n\n")[0]
    rows = (
        re.sub(r"[*$,%]", "", row).replace("−", "-").split("|")[1:-1] for row in table.split("\n")
    )
    return {label.strip(): [cell.strip() for cell in cells] for label, *cells in rows}


def written_statement(folder, name):
    with (folder / "summary.csv").open() as summary:
        (file,) = (row["file"] for row in csv.DictReader(summary) if row["name"] == name)
    rows = list(openpyxl.load_workbook(folder / file)["Summary"].iter_rows(values_only=True))
    # Whether the months need a column "Rounding" depends on the seconds.
    heads = next(row for row in rows if "Whole period" in row)
    rows = [
        [cell for head, cell in zip(heads, row, strict=True) if head != "Rounding"] for row in rows
    ]
    return {label.replace(",", ""): cells for label, *cells in rows if label}


def test_guide__as_written__has_at_most_twenty_commands_of_the_owner():
    commands = re.findall(r"^(?:\$ )?(?:rackstream|curl) ", GUIDE.read_text(), re.MULTILINE)

    assert len(commands) <= 20


@pytest.mark.timeout(900)
def test_guide__followed__ends_with_the_statement_that_it_explains(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    port, *_ = standing_ports(3)
    own = {"--start": f"--port {port} --start", ":8600": f":{port}"}

    with Reader(tmp_path, own, PROGRAMS, PROGRAMS) as reader:
        printed = reader.follow(GUIDE)

    assert "Paid in full: 3 of 3 investors. You have received $691,200.00" in printed
    written = written_statement(tmp_path / "statements", "Ada Example")
    shown = printed_statement()
    assert "Earned by you: streamed × your shares ÷ all shares" in shown
    for label, cells in shown.items():
        scale = 100 if label in ("Uptime", "Utilisation") else 1
        for cell, figure in zip(cells, written[label], strict=False):
            if cell == "–":
                assert figure == cell
            else:
                # The chain's clock also runs while the commands do, and a minute streams $1.50.
                assert scale * figure == pytest.approx(float(cell), abs=20 / scale**2), label
