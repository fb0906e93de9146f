"""Sorts a plan's terms into risks, protections and details, for the person who signs it."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.chain.plan import Plan, Summary
from rackstream.domain.formatting import at_least, cents_down
from rackstream.domain.terms import OrderTerm, Risk, TermKind, of_kind, risks_in

_STANDING: Final = (
    TermKind.OFFERED,
    TermKind.KEPT_PROMISE,
    TermKind.NOT_PROMISED,
    TermKind.STANDING,
)


@dataclass(frozen=True, slots=True)
class Proceeds(Summary):
    """The summary of an order whose amount is received. That of a plain `Summary` is paid."""


@dataclass(frozen=True, slots=True)
class Review:
    """A plan's terms, sorted for display into risks (gravest first), protections and details.

    Attributes:
        title: The plan's purpose. It is empty if neither the plan nor its summary has a title.
        votes: The details about pending votes. They are no risks, but stay in view.
        names_clusters: Whether headings name their cluster, because the plan has several.
    """

    title: str
    summary: Summary | None
    risks: Sequence[Risk]
    protections: Sequence[OrderTerm]
    votes: Sequence[OrderTerm]
    details: Sequence[str]
    names_clusters: bool

    @classmethod
    def of(cls, plan: Plan) -> Review:
        """Sort a plan's terms into a review. The terms must already include the clusters'
        notices."""
        risks = risks_in(plan.terms)
        protections = of_kind(TermKind.PROTECTION, plan.terms)
        shown_apart = {*risks, *protections}
        return cls(
            title=plan.summary.title if plan.summary else plan.title,
            summary=plan.summary,
            risks=risks,
            protections=protections,
            votes=of_kind(TermKind.PENDING_VOTE, plan.terms),
            details=[term for term in plan.terms if term not in shown_apart],
            names_clusters=len(set(plan.invests_in)) > 1,
        )

    @property
    def amount(self) -> str:
        """The summary's amount, rounded as its receipt will be. Empty without a summary."""
        if self.summary is None:
            return ""
        show = cents_down if isinstance(self.summary, Proceeds) else at_least
        return show(self.summary.usd6)

    @property
    def standing_terms(self) -> list[OrderTerm]:
        """The details that are the same for all orders of this kind in the cluster."""
        terms = (term for term in self.details if isinstance(term, OrderTerm))
        return [term for term in terms if term.kind in _STANDING]

    @property
    def own_details(self) -> list[str]:
        """The details of this very order, which its summary does not have."""
        left_out = {*self.standing_terms, *of_kind(TermKind.RESTATEMENT, self.details)}
        return [term for term in self.details if term not in left_out]

    @property
    def accepts_standing_terms(self) -> bool:
        """Whether the order accepts an offering's terms, as a subscription does."""
        return bool(of_kind(TermKind.OFFERED, self.details))

    def heading_of(self, term: OrderTerm) -> str:
        if self.names_clusters and term.cluster_id:
            return f"Cluster {term.cluster_id}: {term.heading}"
        return term.heading

    def lines(self) -> Iterator[str]:
        """Return the review as lines for a terminal, without the details."""
        if self.summary:
            yield f"{self.summary.title}: {self.amount}"
            yield from (f"  {name}: {value}" for name, value in self.summary.facts)
        yield from (f"  {risk}" for risk in self.risks if risk.is_cost)
        if self.protections:
            yield f"  Protected: {'; '.join(map(self.heading_of, self.protections))}"
        yield from (f"  {vote.text}" for vote in self.votes)
        yield from (f"  {risk}" for risk in self.risks if not risk.is_cost)
