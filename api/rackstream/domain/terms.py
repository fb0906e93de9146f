"""The terms of an order: the sentences that a person reads before signing, each with its kind.

A term is the line that commands print and that JSON holds, so it is a string. Its kind, heading,
text and cluster are fields, and no code reads them from its wording. A plain string is a detail.
An f-string turns a term into a plain string, so change a term only with `prefixed`.
"""

from collections.abc import Iterable
from enum import Enum, auto
from typing import Self, cast


class TermKind(Enum):
    COST = auto()
    """A grave risk that costs dollars as soon as the order is carried out."""

    GRAVE_RISK = auto()
    ORDINARY_RISK = auto()
    PROTECTION = auto()
    PENDING_VOTE = auto()
    OFFERED = auto()
    """One of an offering's terms, such as its closing date."""

    KEPT_PROMISE = auto()
    RESTATEMENT = auto()
    """Says what the order's summary, or one of its risks, says too."""

    DETAIL = auto()
    NOT_PROMISED = auto()
    """The risks that no promise covers. A brief review shows their `gist`."""

    STANDING = auto()
    """A rule that holds for every such order in the cluster. A brief review shows its `gist`."""


class OrderTerm(str):
    """One line of an order's terms.

    Attributes:
        label: The line's first words, such as "Warning". It can be empty.
        heading: The term's title, which a page shows in bold. It can be empty.
        text: The line without its label, cluster and heading.
        cluster_id: The cluster that the line names, if any.
        gist: A few words that stand for the text in a brief review. It can be empty.
    """

    kind: TermKind
    label: str
    heading: str
    text: str
    cluster_id: int | None
    gist: str

    def __new__(
        cls,
        line: str,
        kind: TermKind = TermKind.DETAIL,
        *,
        label: str = "",
        heading: str = "",
        text: str = "",
        cluster_id: int | None = None,
        gist: str = "",
    ) -> Self:
        term = super().__new__(cls, line)
        term.kind = kind
        term.label = label
        term.heading = heading
        term.text = text or line
        term.cluster_id = cluster_id
        term.gist = gist
        return term

    @property
    def sentences(self) -> str:
        """The text with a capital first letter, for showing it without its label."""
        return self.text[:1].upper() + self.text[1:]

    @classmethod
    def labelled(
        cls, label: str, kind: TermKind, text: str, *, heading: str, cluster_id: int | None
    ) -> Self:
        """Build a line such as "Warning: Cluster 1: Late loan. The loan is 3 days late."."""
        cluster = f"Cluster {cluster_id}: " if cluster_id else ""
        line = f"{label}: {cluster}{heading}. {text}" if heading else f"{label}: {cluster}{text}"
        return cls(line, kind, label=label, heading=heading, text=text, cluster_id=cluster_id)


class Risk(OrderTerm):
    """A term that the signer must accept. Build it with one of the three functions below."""

    @property
    def is_grave(self) -> bool:
        return self.kind is not TermKind.ORDINARY_RISK

    @property
    def is_cost(self) -> bool:
        return self.kind is TermKind.COST


def cost_risk(text: str, *, heading: str = "", cluster_id: int | None = None) -> Risk:
    """Dollars that this order gives away today. A review shows it before all other risks."""
    return Risk.labelled("Warning", TermKind.COST, text, heading=heading, cluster_id=cluster_id)


def grave_risk(text: str, *, heading: str = "", cluster_id: int | None = None) -> Risk:
    """A reason to expect a loss, or a step that is probably a mistake."""
    return Risk.labelled(
        "Warning", TermKind.GRAVE_RISK, text, heading=heading, cluster_id=cluster_id
    )


def ordinary_risk(text: str, *, heading: str = "", cluster_id: int | None = None) -> Risk:
    """A missing protection, or a check that could not be made."""
    kind = TermKind.ORDINARY_RISK
    return Risk.labelled("Caution", kind, text, heading=heading, cluster_id=cluster_id)


def protection(text: str, *, heading: str, cluster_id: int) -> OrderTerm:
    """A check that the cluster passes."""
    kind = TermKind.PROTECTION
    return OrderTerm.labelled("Protected", kind, text, heading=heading, cluster_id=cluster_id)


def note(
    text: str, *, heading: str, cluster_id: int | None, kind: TermKind = TermKind.DETAIL
) -> OrderTerm:
    """News about a cluster that is no risk."""
    return OrderTerm.labelled("Note", kind, text, heading=heading, cluster_id=cluster_id)


def restatement(line: str) -> OrderTerm:
    return OrderTerm(line, TermKind.RESTATEMENT)


def standing(line: str) -> OrderTerm:
    return OrderTerm(line, TermKind.STANDING)


def prefixed[Line: str](prefix: str, line: Line) -> Line:
    """Put `prefix` before a line. Unlike an f-string, this keeps a term's kind."""
    if not isinstance(line, OrderTerm):
        return cast(Line, prefix + line)
    text = line.text if line.heading or prefix.isspace() else prefix + line.sentences
    return type(line)(
        prefix + line,
        line.kind,
        label=line.label,
        heading=line.heading,
        text=text,
        cluster_id=line.cluster_id,
        gist=line.gist,
    )


def of_kind(kind: TermKind, terms: Iterable[str]) -> list[OrderTerm]:
    return [term for term in terms if isinstance(term, OrderTerm) and term.kind is kind]


def risks_in(terms: Iterable[str]) -> list[Risk]:
    """Return the risks among `terms`: today's costs, then grave risks, then the others."""
    risks = (term for term in terms if isinstance(term, Risk))
    return sorted(risks, key=lambda risk: (not risk.is_cost, not risk.is_grave))
