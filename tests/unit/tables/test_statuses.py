"""Which lists are refused, and which draw a warning. `lists.txt` has the cases."""

import json
import re
import shlex
from pathlib import Path
from typing import NamedTuple

import pytest

from rackstream.domain.terms import risks_in
from rackstream.errors import TableRefused
from rackstream.features.shares.admission_list import read_applicants
from rackstream.features.shares.allocations import read_allocations
from rackstream.features.shares.wallet_lists import BadRows
from rackstream.kit.cli.accounts import find_signer
from rackstream.tables.layout import Layout
from tests.support.features.crowd import crowd_of

WALLETS = crowd_of(4)
REQUIRED = {
    "shares": {"shares": "100"},
    "investors": {"reference": "r{}", "country": "276", "class": "retail"},
}


class Listed(NamedTuple):
    kind: str
    header: str
    rows: list[str]

    @property
    def wallets(self):
        return list(WALLETS[: len(self.rows)])

    @property
    def fine_wallets(self):
        return [wallet for wallet, row in zip(WALLETS, self.rows, strict=False) if "!" not in row]

    @property
    def rejecting_cells(self):
        return re.findall(r'!([^,"\n]*)', "\n".join(self.rows))

    def write(self, folder):
        required = REQUIRED.get(self.kind, REQUIRED["investors"])
        lines = [] if self.kind == "json" else [",".join(["wallet", *required, self.header])]
        for number, row in enumerate(self.rows):
            cells = {"wallet": WALLETS[number]} | {k: v.format(number) for k, v in required.items()}
            if self.kind == "json":
                lines.append(json.dumps(cells | json.loads(row.replace("!", ""))))
            else:
                lines.append(",".join([*cells.values(), row.replace("!", "")]))
        path = folder / "list.txt"
        path.write_text("\n".join(lines), encoding="utf-8")
        return path

    def read(self, folder, layout=""):
        """Return the wallets that get in, and the warnings."""
        path = self.write(folder)
        if self.kind == "shares":
            allocations = read_allocations(path, Layout.parse(layout))
            return list(allocations), risks_in(allocations.terms)
        bad = BadRows()
        found, _, terms = read_applicants(
            path, Layout.parse(layout), salt="salt", find=find_signer, bad=bad
        )
        bad.require_none()
        return [applicant.wallet for applicant in found], risks_in(terms)


def lists_that_are(*outcomes):
    lines = Path(__file__).with_name("lists.txt").read_text(encoding="utf-8").splitlines()
    cases = [[cell.strip() for cell in line.split("|")] for line in lines if line[0] != "#"]
    chosen = [Listed(kind, head, rows) for end, kind, head, *rows in cases if end in outcomes]
    return pytest.mark.parametrize("listed", chosen, ids=lambda listed: listed.header[:40])


@lists_that_are("read")
def test_read__clean_list__uses_all_rows_without_a_warning(listed, tmp_path):
    assert listed.read(tmp_path) == (listed.fine_wallets, [])


@lists_that_are("warned")
def test_read__doubtful_list__warns_with_the_values_and_the_sure_way(listed, tmp_path):
    wallets, warnings = listed.read(tmp_path)

    assert wallets == listed.wallets
    assert warnings
    assert all("only=COLUMN=VALUE,statuses=ignore" in warning for warning in warnings)
    assert all(repr(cell) in " ".join(warnings) for cell in listed.rejecting_cells)


@lists_that_are("refused", "filtered")
def test_read__a_check_rejects_a_row__is_refused_unless_statuses_are_ignored(listed, tmp_path):
    assert listed.rejecting_cells
    with pytest.raises(TableRefused, match="shows no approval"):
        listed.read(tmp_path)
    assert listed.read(tmp_path, "statuses=ignore") == (listed.wallets, [])


@lists_that_are("filtered")
def test_read__advised_filter__leaves_out_exactly_the_rejected(listed, tmp_path):
    with pytest.raises(TableRefused) as refusal:
        listed.read(tmp_path)
    (advice,) = shlex.split(re.search("add ('?only=.*?) to --layout", refusal.value.message)[1])

    wallets, _ = listed.read(tmp_path, advice)

    assert wallets == listed.fine_wallets


def test_read__the_deciding_column_is_named__no_other_has_a_say(tmp_path):
    listed = Listed("investors", "Admit,KYB", ["ja,Not started", "nein,Approved"])

    assert listed.read(tmp_path, "only=Admit=ja,statuses=ignore") == ([WALLETS[0]], [])
