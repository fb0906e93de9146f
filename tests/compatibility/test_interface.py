"""What the newest release's manual shows is there today, or the changelog has its upgrade step."""

import re

import pytest

from tests.compatibility.interface import INTERFACES, broken, released
from tests.compatibility.manual import shown
from tests.compatibility.stored import ROOT

BREAKS = {
    "contracts": {
        r"ClusterShare: function fund\(uint256\)": "`fund(amount, days)`",
        r"Waterfall: function (release|instalments)\(": "`Waterfall.release`",
    },
    "verbs": {
        r"rackstream model quote: --slots is 64 by default": "`model quote --slots`",
        "rackstream income import: --top-up": "`income import --top-up`",
    },
    "json_keys": {
        "rackstream income import --json: has (payouts|skipped|withdrawn)": "in an import's JSON"
    },
}
"""For each interface: patterns of what `broken` reports, with words of their upgrade steps."""


def _upgrade_steps():
    """The section "Removed" of the changelog's first release, which is the unreleased one."""
    unreleased = (ROOT / "CHANGELOG.md").read_text().split("\n## ")[1]
    return unreleased.partition("\n### Removed\n")[2].split("\n### ")[0]


@pytest.mark.parametrize("interface", INTERFACES)
def test_interface__shown_by_the_last_manual__has_only_the_listed_breaks(interface):
    assert released(interface)
    found = broken(released(interface), INTERFACES[interface]())
    listed = BREAKS.get(interface, {})

    unlisted = [line for line in found if not any(re.search(pattern, line) for pattern in listed)]
    assert unlisted == []
    stale = [pattern for pattern in listed if not any(re.search(pattern, line) for line in found)]
    assert stale == []


def test_breaks__each__has_its_upgrade_step_in_the_changelog():
    words = {step for listed in BREAKS.values() for step in listed.values()}
    assert [step for step in words if step not in _upgrade_steps()] == []


def test_shown__names_in_other_spellings_and_unnamed_ones__keeps_only_the_named(tmp_path):
    (tmp_path / "README.md").write_text("Call `sell` with `--min-dollars`. It gives `priceUsd6`.")
    named = [
        "Client.sell: takes min_dollars as argument 2",
        "results.Sale: has price_usd6",
        "web GET /v1/sales 200.priceUsd6: may be string",
    ]
    unnamed = [
        "Client.sell: takes salt",
        "Client.resell: takes min_dollars",
        "web GET /v1/sales: has 200.feeUsd6",
    ]
    assert shown([*named, *unnamed], tmp_path) == named


def test_broken__new_choice_new_command_and_dropped_requirement__reports_nothing():
    before = ["pay: --kind takes lease", "pay: needs --cluster"]
    now = ["pay: --kind takes lease", "pay: --kind takes gift", "sell: needs --price"]
    assert broken(before, now) == []


def test_broken__choice_removed_and_option_newly_required__reports_both():
    before = ["pay: --kind takes lease"]
    now = ["pay: --kind takes gift", "pay: needs --ref"]
    assert broken(before, now) == ["gone: pay: --kind takes lease", "new: pay: needs --ref"]
