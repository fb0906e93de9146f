"""Lays out an order's review for one screen. Risks are never left out, but standing terms are."""

from collections.abc import Iterator, Sequence

from rich.text import Text

from rackstream.chain.plan import Plan, Step
from rackstream.domain.formatting import counted, one_line
from rackstream.domain.terms import OrderTerm, Risk, TermKind, grave_risk, of_kind, ordinary_risk
from rackstream.kit.cli.look import Look
from rackstream.kit.cli.parts import Fact, Part
from rackstream.kit.review import Review


def brief_review(plan: Plan, *, signer: str, look: Look, way_to_all: str) -> Iterator[Part]:
    """Lay out a plan with its steps. Today's costs come right after the order's figures. The other
    risks come last, where they stay in view beside the question.

    Args:
        signer: Names the account and the chain.
        way_to_all: What shows all terms, such as "--details".
    """
    review = Review.of(plan)
    if review.accepts_standing_terms:
        yield from _standing_terms(review)
        yield ""
    yield from _figures(plan, review, signer, look)
    yield from (_line(risk, review) for risk in review.risks if risk.is_cost)
    details = [_line(term, review) for term in review.own_details]
    yield from (f"  {line}" for line in details if not isinstance(line, Fact))
    rules = of_kind(TermKind.STANDING, review.details)
    yield from (f"  {rule.gist}" for rule in rules if rule.gist)
    if protected := _protected(review):
        yield Fact("Protected", protected)
    yield from (line for line in details if isinstance(line, Fact))
    if not review.accepts_standing_terms:
        yield from _not_promised(review)
    yield from (_line(risk, review) for risk in review.risks if not risk.is_cost)
    yield from step_lines(plan.steps, plan.later)
    if review.standing_terms and not review.accepts_standing_terms:
        yield Text(f"{way_to_all} shows the standing terms.", "dim")


def step_lines(steps: Sequence[Step], later: Sequence[str]) -> Iterator[str]:
    yield from (f"  → {one_line(step.text)}" for step in steps)
    yield from (f"  → Then: {one_line(text)}" for text in later)


def _standing_terms(review: Review) -> Iterator[Fact]:
    terms = review.standing_terms
    return _aligned([(term.label or "Promise", term.text) for term in terms])


def _figures(plan: Plan, review: Review, signer: str, look: Look) -> Iterator[Part]:
    """Yield the heading, and those facts of the summary that no step repeats."""
    summary = review.summary
    title = f"{review.title}: {review.amount}" if summary else review.title
    heading = f"{title}, as {signer}" if title else f"As {signer}"
    yield Text(look.worded(one_line(heading)), "bold")
    steps = {step.text for step in plan.steps}
    facts = summary.facts if summary else ()
    yield from _aligned([(f"  {name}", value) for name, value in facts if value not in steps])


def _aligned(facts: Sequence[tuple[str, str]]) -> Iterator[Fact]:
    columns = max((len(label) for label, _ in facts), default=0)
    for label, text in facts:
        yield Fact(label.ljust(columns), one_line(text), line=one_line(f"{label}: {text}"))


def _line(term: str, review: Review) -> str:
    if isinstance(term, OrderTerm) and term.label:
        return Fact.of(term, names_cluster=review.names_clusters)
    if isinstance(term, Risk):
        labelled = grave_risk if term.is_grave else ordinary_risk
        return Fact.of(labelled(term.text, heading=term.heading))
    return one_line(term)


def _protected(review: Review) -> str:
    """Name the protections, and count the kept promises."""
    names = list(map(review.heading_of, review.protections))
    if promises := of_kind(TermKind.KEPT_PROMISE, review.details):
        names.append(counted(len(promises), "promise"))
    return one_line("; ".join(names))


def _not_promised(review: Review) -> Iterator[Fact]:
    """Name the risks that no promise covers. Clusters with the same risks share a line."""
    terms = of_kind(TermKind.NOT_PROMISED, review.details)
    gists = dict.fromkeys(term.gist for term in terms)
    return (Fact("Not promised", gist) for gist in gists)
