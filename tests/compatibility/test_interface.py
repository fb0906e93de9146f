"""What the newest release's manual shows is there today, or the changelog has its upgrade step."""

from __future__ import annotations

import re

import pytest

from tests.compatibility.interface import INTERFACES, broken, released
from tests.compatibility.manual import shown
from tests.compatibility.stored import ROOT

BREAKS = {
    "scripts": {
        "deploy: --release ": "`deploy --release`",
        "deploy: --dispute-window is 3600 ": "`--dispute-window 3600`",
    },
    "verbs": {
        "loan refinance: --grace-days is 60 ": "`--grace-days 60`",
        "offering refund: --pay-lost-wallet ": "`offering refund --pay-lost-wallet`",
        "platform deploy: --release ": "`deploy --release`",
        "platform deploy: --dispute-window is 3600 ": "`--dispute-window 3600`",
    },
    "library": {
        "deploy: dispute_window is 3600 ": "`dispute_window=3600`",
        "deploy: takes release$": "`release=`",
        "has yield_bps$": "`yield_bps`",
        "outlook: takes file$": "`platform.outlook(file=)`",
        "Position: has (known_)?gain_usd6$": "`current_gain_usd6`",
        "refinance: grace_days is 60 ": "`grace_days=60`",
    },
    "console": {
        "outlook: takes file$": "`platform.outlook(file=)`",
        "refinance: grace_days is 60 ": "`grace_days=60`",
    },
    "json_keys": {
        r"cluster (list|view) --json: has (yieldBps|incomeUsd6|seconds|supply|until)$": (
            "`yieldBps`"
        ),
        "portfolio view --json: has dailyUsd6$": "`dailyUsd6`",
    },
    "rest": {
        r"\.yieldBps$": "`yieldBps`",
        r"/positions.*\.(gain|knownGain)Usd6$": "`knownGainUsd6`",
        r"/valuation.*\.dailyUsd6$": "`dailyUsd6`",
    },
    "environment": {r"LOCK_ABOVE_USD6 is 0 by default": "LOCK_ABOVE_USD6=0"},
    "contracts": {r"IdentityRegistry.*blockWallet": "`blockWallet`"},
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
