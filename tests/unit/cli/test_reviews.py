"""What a review shows, and in which order, at a terminal and in a pipe."""

from dataclasses import replace

import pytest

from rackstream.chain.plan import Plan, Summary
from rackstream.domain.terms import (
    OrderTerm,
    TermKind,
    cost_risk,
    grave_risk,
    ordinary_risk,
    protection,
    standing,
)
from rackstream.kit.cli.look import Look
from rackstream.kit.cli.reviews import brief_review
from rackstream.kit.review import Review

PLAN = Plan(
    terms=[
        ordinary_risk("Unverified."),
        grave_risk("Late."),
        protection("Sell at any time.", heading="Unlocked", cluster_id=1),
        cost_risk("Underpriced."),
    ],
    summary=Summary("Sell", "shares", 10**6),
)


STANDING = [
    standing("A rule."),
    OrderTerm("A promise.", TermKind.KEPT_PROMISE),
    OrderTerm("All about fraud.", TermKind.NOT_PROMISED, label="Not promised", gist="Fraud."),
]


def brief(*terms):
    plan = replace(PLAN, terms=[*PLAN.terms, *terms])
    look = Look(width=80, details=False)
    return list(map(str, brief_review(plan, signer="TEST::0", look=look, way_to_all="--details")))


@pytest.mark.parametrize("lines", [Review.of(PLAN).lines(), brief()], ids=["pipe", "terminal"])
def test_review__cost_of_today__comes_first_after_the_figures(lines):
    _, *rest = (str(line).split()[-1] for line in lines)

    assert rest == ["Underpriced.", "Unlocked", "Late.", "Unverified."]


def test_brief_review__standing_terms__names_their_risks_and_says_how_to_see_them():
    assert brief(*STANDING)[2:] == [
        "Protected: Unlocked; 1 promise",
        "Not promised: Fraud.",
        "Warning: Late.",
        "Caution: Unverified.",
        "--details shows the standing terms.",
    ]


def test_brief_review__subscription__shows_the_standing_terms_above_the_order():
    lines = brief(OrderTerm("$100.", TermKind.OFFERED, label="Price"), *STANDING[1:])

    assert lines[:3] == ["Price: $100.", "Promise: A promise.", "Not promised: All about fraud."]
    assert lines[-1] == "Caution: Unverified."
