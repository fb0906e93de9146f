"""Whatever a release offered its users is there today, and asks no more of them."""

from __future__ import annotations

import os
import re

import pytest

from tests.compatibility.interface import INTERFACES, NAMES, RELEASES, ROOT, broken, released
from tests.support.servers.forked import run_forked

INTENDED_CHANGES = {f"gone: {up}: --price is 5.875 by default" for up in ("up", "rackstream up")}
"""That rent made the local system's cluster return 100 % a year. Saved runs keep their price."""

NEVER_PRINTED = {"gone: rackstream income import --json: has title"}
"""The keys are read from the source, where a statement's `Summary` was mistaken for an order's."""

HIDDEN_KEYWORDS = re.compile(
    r"gone: \w+: takes (options|own|figures|daily) as argument \d|new: prepay: needs days"
)
"""Released console verbs passed `**options` on to the library, which always required `days`. That
parameter was recorded, but nobody could pass it. The library's record has the real keywords."""

BAD_SETTINGS = {
    "api.agent": ([], "RACKSTREAM_AGENT_SOURCE"),
    "api.client": (["balance"], "RACKSTREAM_CLIENT_GATEWAY"),
    "api.gateway": ([], "RACKSTREAM_GATEWAY_FLEET"),
    "api.ngram": ([], "RACKSTREAM_NGRAM_PORT"),
    "api.oracle": ([], "RACKSTREAM_ORACLE_CHAIN_ID"),
}
"""Each service's arguments, and a variable that its error names."""


@pytest.mark.parametrize("interface", INTERFACES)
def test_interface__of_an_earlier_release__is_kept(interface):
    """`NAMES` lists the recorded releases. `broken` lists removed features and new requirements."""
    today = list(INTERFACES[interface]())
    assert released(NAMES[-1], interface)
    found = {
        release: [
            line
            for line in broken(released(release, interface), today)
            if line not in INTENDED_CHANGES | NEVER_PRINTED and not HIDDEN_KEYWORDS.fullmatch(line)
        ]
        for release in NAMES
    }
    assert found == {release: [] for release in NAMES}


def test_names__every_recorded_release__is_listed():
    assert set(NAMES) == {folder.name for folder in RELEASES.iterdir() if folder.is_dir()}


@pytest.mark.parametrize(
    "statement",
    [
        "rackstream offering return-funds --json: has keptUsd6",
        "rackstream vote execute --json: has proposalId",
        "rackstream cluster list --json: has returnRange",
        "rackstream cluster outlook --json: has returnBps",
        "every command that sends --json: has txHash",
        "Outcome.details of create: has clusterId",
    ],
)
def test_json_keys__each_way_to_build_a_key__is_recorded(statement):
    assert statement in released(NAMES[-1], "json_keys")


def test_services__without_their_settings__end_with_status_2_and_name_the_variable(tmp_path):
    environment = {k: v for k, v in os.environ.items() if not k.startswith("RACKSTREAM_")}
    environment["RACKSTREAM_NGRAM_PORT"] = "none"
    for module, (arguments, variable) in BAD_SETTINGS.items():
        ended = run_forked(module, *arguments, env=environment, cwd=ROOT)
        assert ended.returncode == 2, ended
        assert variable in ended.stderr, ended


def test_broken__new_choice_new_command_and_dropped_requirement__reports_nothing():
    before = ["pay: --kind takes lease", "pay: needs --cluster"]
    now = ["pay: --kind takes lease", "pay: --kind takes gift", "sell: needs --price"]
    assert broken(before, now) == []


def test_broken__choice_removed_and_option_newly_required__reports_both():
    before = ["pay: --kind takes lease"]
    now = ["pay: --kind takes gift", "pay: needs --ref"]
    assert broken(before, now) == ["gone: pay: --kind takes lease", "new: pay: needs --ref"]
