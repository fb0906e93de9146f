"""Lays out an order's review for one screen of a terminal. Risks are never left out."""

from collections.abc import Iterator, Sequence

from rich.text import Text

from rackstream.chain.plan import Plan
from rackstream.domain.formatting import cents, counted, one_line
from rackstream.domain.terms import OrderTerm, Risk, TermKind, grave_risk, of_kind, ordinary_risk
from rackstream.kit.cli.look import Look
from rackstream.kit.cli.parts import Fact, Part
from rackstream.kit.review import Review


def brief_review(plan: Plan, signer: str, look: Look) -> Iterator[Part]:
    """`signer` names the account and the chain. Today's costs come right after the order's
    figures. The other risks come last, where they stay in view beside the question."""
    review = Review.of(plan)
    if offered := of_kind(TermKind.OFFERED, review.details):
        yield from _aligned([(term.label, term.text) for term in offered])
        yield ""
    summary = review.summary
    title = f"{review.title}: {cents(summary.usd6)}" if summary else review.title
    heading = f"{title}, as {signer}" if title else f"As {signer}"
    yield Text(look.worded(one_line(heading)), "bold")
    if summary:
        yield from _aligned([(f"  {name}", value) for name, value in summary.facts])
    yield from (_line(risk, review) for risk in review.risks if risk.is_cost)
    details = [_line(term, review) for term in review.details if not _is_shown_apart(term)]
    yield from (f"  {line}" for line in details if not isinstance(line, Fact))
    if protected := _protected(plan, review):
        yield Fact("Protected", protected)
    yield from (line for line in details if isinstance(line, Fact))
    yield from (_line(risk, review) for risk in review.risks if not risk.is_cost)


def _is_shown_apart(term: str) -> bool:
    kinds = (TermKind.OFFERED, TermKind.KEPT_PROMISE, TermKind.RESTATEMENT)
    return isinstance(term, OrderTerm) and term.kind in kinds


def _aligned(facts: Sequence[tuple[str, str]]) -> Iterator[Fact]:
    columns = max((len(label) for label, _ in facts), default=0)
    return (Fact(label.ljust(columns), one_line(text)) for label, text in facts)


def _line(term: str, review: Review) -> str:
    if isinstance(term, OrderTerm) and term.label:
        return Fact.of(term, names_cluster=review.names_clusters)
    if isinstance(term, Risk):
        labelled = grave_risk if term.is_grave else ordinary_risk
        return Fact.of(labelled(term.text, heading=term.heading))
    return one_line(term)


def _protected(plan: Plan, review: Review) -> str:
    """Name the protections and count the kept promises, with the command that prints them."""
    names = list(map(review.heading_of, review.protections))
    if promises := of_kind(TermKind.KEPT_PROMISE, review.details):
        noun = "loan" if plan.party == "lenders" else "offering"
        commands = (f"`rackstream {noun} view {cluster_id}`" for cluster_id in plan.invests_in)
        names.append(f"{counted(len(promises), 'promise')}: {' '.join(commands)}")
    return "; ".join(names)
