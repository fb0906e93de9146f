"""hints.py and help_screens.py: what the console suggests can be typed there."""

import click
import pytest

from rackstream.base.keys import WELL_KNOWN_ACCOUNTS
from rackstream.console.help_screens import ROLES
from rackstream.console.hints import VERB_OF_COMMAND, as_verb_call
from rackstream.console.investor_verbs import VERBS
from tests.support.cli.command_tree import find_command

ME = WELL_KNOWN_ACCOUNTS[1]


@pytest.mark.parametrize(
    ("command", "call"),
    [
        ("loan view 1", "loan(1)"),
        (f"income claim --owner {ME}", "claim()"),
        ("income claim --owner TEST::1", "claim()"),
        ("income claim --owner TEST::2", "claim(owner='TEST::2')"),
        ("auction enforce 1 --amount 50000", "enforce(1, dollars=50000)"),
        ("vote propose 2 --dismiss-operator 0xab", "propose(2, dismiss_operator='0xab')"),
        ("auction cure 1 --loan 2", None),
        ("vote list 1 --json", None),
        ("auction close 1", "close_auction(1)"),
        ("auction withdraw 1 --owner 0xab", None),
        ("local", None),
    ],
)
def test_as_verb_call__a_command__is_a_verb_only_if_that_takes_all_options(command, call):
    assert as_verb_call(f"rackstream {command}", me=ME) == call


@pytest.mark.parametrize(("words", "verb"), VERB_OF_COMMAND.items())
def test_verb_of_command__each_row__passes_no_argument_as_the_signer(words, verb):
    command, rest = find_command(words.split())
    count = sum(isinstance(part, click.Argument) and part.required for part in command.params)

    assert not rest
    assert "who" not in VERBS[verb].signature.bind_partial(*[1] * count).arguments


def test_roles__together__have_each_verb_once():
    assert sorted(" ".join(ROLES.values()).split()) == sorted(VERBS)
