"""Every sending verb, in every state, does what its review said or refuses before it sends.

A verb is also run twice, in the state in which its case must act. By default, this tries a seeded
part of the matrix. `make verify KIND=guards` tries all of it.
"""

import os
import random

import pytest

from tests.e2e.guards.cases import CASES, VERBS, case_of
from tests.e2e.guards.rules import check_claim, recipient_options, try_verb
from tests.e2e.guards.stage import staged
from tests.e2e.guards.states import STATES

_SEED = 1
_DRAWN_VERBS = 10


def cells():
    """Map each state to the verbs that are tried in it."""
    if os.environ.get("RACKSTREAM_TEST_GUARDS") == "all":
        return {state: list(VERBS) for state in STATES}
    drawn = random.Random(_SEED).sample(sorted(VERBS), _DRAWN_VERBS)
    always = {*drawn, *(VERBS.keys() - CASES.keys())}
    guarded = {verb for verb, command in VERBS.items() if command.needs.effect != "idempotent"}
    return {
        "ordinary": sorted(always | guarded),
        "replacement_wallet": sorted(always | set(filter(recipient_options, VERBS))),
        "auction": [verb for verb in VERBS if case_of(verb).acts_in == "auction"],
    }


@pytest.mark.timeout(1_800)
@pytest.mark.parametrize(("state", "verbs"), cells().items(), ids=cells())
def test_verbs__in_a_state__keep_every_rule(state, verbs, tmp_path):
    with staged(STATES[state], tmp_path) as stage:
        faults = list(check_claim(stage))
        for verb in verbs:
            must_act = case_of(verb).acts_in == state
            outcome, found = try_verb(stage, verb, is_repeated=must_act)
            if must_act and not outcome.has_acted:
                found.append(f"its case must act, or it tests nothing: {outcome.said[-300:]}")
            faults += (f"{verb}: {fault}" for fault in found)

    assert not faults, "\n".join(faults)


def test_cases__each__names_a_verb_and_a_state():
    assert CASES.keys() <= VERBS.keys()
    for verb, command in VERBS.items():
        may_be_idle = command.needs.effect == "idempotent"
        assert case_of(verb).acts_in in (*STATES, *[None] * may_be_idle), verb
