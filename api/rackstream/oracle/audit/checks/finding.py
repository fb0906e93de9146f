"""The results of an audit: one finding for each thing that it compared or could not compare."""

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import Digest


class Section(StrEnum):
    REPORTS = "reports"
    """Posted reports, recomputed from the agents' signed samples."""
    WATERFALL = "waterfall"
    """Distributions, recomputed from payments, reports and specifications; and releases of
    prepaid revenue, from their schedules."""
    HOLDERS = "holders"
    """Holders' shares and income, recomputed from the shares' events."""
    RECEIPTS = "receipts"
    """Collected payments, recomputed from vouchers and receipts."""
    MODELS = "models"
    """Served models, compared with the statements of their owners."""
    FINANCING = "financing"
    """Clusters' loans, refinancings and auctions, recomputed from their events."""
    SHARE_LOANS = "share-loans"
    """Loans against shares, recomputed from their offers and events."""


class Outcome(StrEnum):
    AGREES = "agrees"
    DIFFERS = "differs"
    UNCHECKED = "unchecked"


class Unit(StrEnum):
    USD6 = "usd6"
    SHARES = "shares"
    NUMBER = "number"
    TEXT = "text"


@dataclass(frozen=True, slots=True)
class Line:
    """One comparison: the value that the audit computed, and the value that it found."""

    name: str
    computed: int | str
    found: int | str
    unit: Unit = Unit.USD6

    @classmethod
    def at_least(cls, name: str, minimum_usd6: int, found_usd6: int) -> Line:
        """Build a comparison that passes if the amount found is at least the minimum."""
        return cls(name, max(minimum_usd6, found_usd6), found_usd6)

    @property
    def agrees(self) -> bool:
        return self.computed == self.found

    def to_json(self) -> dict[str, str | bool]:
        """Encode the line. Numbers are strings, because they can exceed 2^53 − 1."""
        return {
            "name": self.name,
            "computed": str(self.computed),
            "found": str(self.found),
            "unit": str(self.unit),
            "agrees": self.agrees,
        }


@dataclass(frozen=True, slots=True)
class Place:
    """The transaction that a finding is about, if there is a single one."""

    block: int | None = None
    tx_hash: Digest | None = None


@dataclass(frozen=True, slots=True)
class AuditFinding:
    """The result of one audit check: the compared values, or the reason why it could not run.

    Attributes:
        subject: The checked item. It identifies the finding within its section.
        lines: The compared values.
        reason: Why the check could not run; empty if it ran.
        remedy: How to get the data that the check lacked, or what to do about a difference.
    """

    section: Section
    subject: str
    place: Place
    lines: Sequence[Line] = ()
    reason: str = ""
    remedy: str = ""

    @property
    def outcome(self) -> Outcome:
        if self.reason:
            return Outcome.UNCHECKED
        return Outcome.AGREES if all(line.agrees for line in self.lines) else Outcome.DIFFERS

    def to_json(self) -> dict[str, Any]:
        shape: dict[str, Any] = {
            "section": str(self.section),
            "subject": self.subject,
            "outcome": str(self.outcome),
            "block": self.place.block,
            "transaction": None if self.place.tx_hash is None else to_hex(self.place.tx_hash),
            "lines": [line.to_json() for line in self.lines],
        }
        if self.reason:
            shape |= {"reason": self.reason, "remedy": self.remedy}
        elif self.remedy:
            shape["remedy"] = self.remedy
        return shape


@dataclass(frozen=True, slots=True, kw_only=True)
class AuditWarning:
    """A remark that does not fail the audit. It applies from the Unix time `start` until `end`."""

    kind: str
    cluster_id: int
    start: int
    end: int
    text: str

    def __str__(self) -> str:
        return f"{self.kind}, cluster {self.cluster_id}: {self.text}"

    def to_json(self) -> dict[str, Any]:
        return {
            "clusterId": self.cluster_id,
            "kind": self.kind,
            "from": self.start,
            "to": self.end,
            "text": self.text,
        }
