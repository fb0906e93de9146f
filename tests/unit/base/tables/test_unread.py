"""Unread columns stop a list until the user names their values. `lists.txt` has the cases."""

import io
import json
import re
import shlex
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import NamedTuple

import pytest

from rackstream.base.tables.layout import NO_LAYOUT, Layout
from rackstream.base.tables.questions import TableUnclear, read_asking
from rackstream.domain.errors import TableRefused
from rackstream.domain.terms import risks_in
from rackstream.kit.cli.accounts import find_signer
from rackstream.own.shares.admission_list import read_applicants
from rackstream.own.shares.allocations import read_allocations
from rackstream.own.shares.contract import investor_id_of
from rackstream.own.shares.wallet_lists import BadRows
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


def lists(*, are_fine):
    lines = Path(__file__).with_name("lists.txt").read_text(encoding="utf-8").splitlines()
    cases = [[cell.strip() for cell in line.split("|")] for line in lines if line[0] != "#"]
    every = [Listed(kind, head, rows) for kind, head, *rows in cases]
    chosen = [listed for listed in every if are_fine != bool(listed.rejecting_cells)]
    return pytest.mark.parametrize("listed", chosen, ids=lambda listed: listed.header[:40])


def advice_for(listed, folder):
    try:
        listed.read(folder)
    except TableRefused as refusal:
        return shlex.split(re.search("count, add --layout (.*)", refusal.message)[1])[0]
    return ""


@lists(are_fine=True)
def test_read__fine_list__is_read_whole_with_the_advised_option(listed, tmp_path):
    assert listed.read(tmp_path, advice_for(listed, tmp_path)) == (listed.wallets, [])


@lists(are_fine=False)
def test_read__a_rejected_row__stops_even_with_the_option_for_the_others(listed, tmp_path):
    earlier = listed._replace(rows=[row for row in listed.rows if "!" not in row])

    for layout in ("", advice_for(earlier, tmp_path) if earlier.rows else ""):
        with pytest.raises(TableRefused, match="whether all its rows count"):
            listed.read(tmp_path, layout)
    assert listed.read(tmp_path, "statuses=ignore") == (listed.wallets, [])


def ready_filter(listed, folder):
    """Return the layout that the refusal advises first, if that leaves rows out."""
    with pytest.raises(TableRefused) as refusal:
        listed.read(folder)
    found = re.search(r"\nTo leave out .* add (.*)", refusal.value.message)
    return ",".join(shlex.split(found[1])[1::2]) if found else ""


@lists(are_fine=False)
def test_read__the_ready_filter__never_lets_a_rejected_row_in(listed, tmp_path):
    rejected = {WALLETS[number] for number, row in enumerate(listed.rows) if "!" in row}
    layout = ready_filter(listed, tmp_path)

    with suppress(TableUnclear):
        assert rejected.isdisjoint(listed.read(tmp_path, layout)[0])


def test_read__approvals_beside_doubts__the_first_option_keeps_only_the_approved(tmp_path):
    rows = ["completed,GREEN,", "completed,RED,FORGERY", "completed,GREEN,"]
    listed = Listed("investors", "reviewStatus,reviewAnswer,rejectLabels", rows)

    assert listed.read(tmp_path, ready_filter(listed, tmp_path)) == ([WALLETS[0], WALLETS[2]], [])


def test_read__a_remark_on_an_approved_row__is_not_accepted_by_the_ready_filter(tmp_path):
    listed = Listed("investors", "KYC,Notes", ["Approved,", "Approved,withdrew", "Rejected,"])

    assert ready_filter(listed, tmp_path) == "only=KYC=Approved"


@pytest.mark.parametrize("heading", ["externalUserId", "Reference ID"])
def test_read_applicants__a_vendors_heading__gives_the_reference(tmp_path, heading):
    path = tmp_path / "export.csv"
    path.write_text(f"{heading},wallet\nu-17,{WALLETS[0]}\n")

    (found,), _, _ = read_applicants(path, NO_LAYOUT, salt="s", find=find_signer, bad=BadRows())

    assert found.investor_id == investor_id_of("u-17", "s")


@pytest.mark.parametrize(
    "listed",
    [
        Listed("investors", "Name,Email,Joined,KYC,Spare", ["Ann,a@example.org,3 May 2026,GREEN,"]),
        Listed("investors", "shares,percent,borrower,admitted_until", ["1,0,,revoked"]),
        Listed("investors", "Name First,Name Last,Document type", ["Ann,Lee,PASSPORT"]),
        Listed("shares", "Price Paid Per Share,Transaction type", ["1,Issuance"]),
        Listed("shares", "reference,country,class,Paid?,Order ID", ["ann,NL,retail,yes,7"]),
    ],
)
def test_read__only_harmless_columns__needs_no_option(listed, tmp_path):
    assert listed.read(tmp_path) == (listed.wallets, [])


@pytest.fixture
def answer(tmp_path, monkeypatch):
    """Reads a list with a doubtful value, while a person types `text`."""

    def answer(text, *, can_ask=True):
        path = Listed("shares", "Round", ["Seed", "Bridge"]).write(tmp_path)
        monkeypatch.setattr("sys.stdin", io.StringIO(text))
        return read_asking(partial(read_allocations, path), NO_LAYOUT, can_ask=can_ask)

    return answer


def test_read_asking__the_rows_count__goes_on_and_shows_the_option(answer, capsys):
    assert list(answer("yes\n")) == list(WALLETS[:2])
    assert "add --layout ignore=Round=Seed,ignore=Round=Bridge" in capsys.readouterr().err


@pytest.mark.parametrize(("text", "can_ask"), [("no\n", True), ("n\n", True), ("yes\n", False)])
def test_read_asking__no_or_nobody_to_ask__stops(answer, text, can_ask):
    with pytest.raises(TableRefused, match="only=COLUMN=VALUE"):
        answer(text, can_ask=can_ask)


def test_read__an_empty_cell_is_the_approval__can_be_filtered_on(tmp_path):
    listed = Listed("shares", "Cancelled on", ["", "2026-05-01"])

    assert listed.read(tmp_path, "only=Cancelled on=") == ([WALLETS[0]], [])


def test_read__the_deciding_column_is_named__no_other_has_a_say(tmp_path):
    listed = Listed("investors", "Admit,KYB", ["ja,Not started", "nein,Approved"])

    assert listed.read(tmp_path, "only=Admit=ja,statuses=ignore") == ([WALLETS[0]], [])
