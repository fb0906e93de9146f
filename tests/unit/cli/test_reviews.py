"""The order of a review's lines, at a terminal and in a pipe."""

import pytest

from rackstream.chain.plan import Plan, Summary
from rackstream.domain.terms import cost_risk, grave_risk, ordinary_risk, protection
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


@pytest.mark.parametrize(
    "lines",
    [Review.of(PLAN).lines(), brief_review(PLAN, "TEST::0", Look(width=80, details=False))],
    ids=["pipe", "terminal"],
)
def test_review__cost_of_today__comes_first_after_the_figures(lines):
    _, *rest = (str(line).split()[-1] for line in lines)

    assert rest == ["Underpriced.", "Unlocked", "Late.", "Unverified."]
