"""Reads a cluster file as a deal, for an outlook, a backtest or a local chain.

These need the hardware, the shares, the loans and the forecast, but no addresses, dates or
prospectus. Loans need no `[offering]` either: a share then costs its part of the hardware.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

from rackstream.base.files.config import Problems, read_table
from rackstream.domain.errors import InvalidInput
from rackstream.domain.formatting import UNIT, counted, dollars, limit_dollars
from rackstream.own.clusters import cluster_file, offering_terms
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.clusters.deal.funding import LENDING_RULE, Funding, FundingTerms
from rackstream.own.clusters.deal.unusual_terms import CostCaps
from rackstream.own.clusters.offering_terms import DEFAULT_TEST_EPOCHS, SaleSize
from rackstream.own.clusters.outlook import Doubt, Outlook, funded_outlook
from rackstream.own.clusters.terms import (
    ACCEPTANCE_TEST,
    MAX_CONTRACTED_RATE,
    MAX_TARIFF,
    Term,
)


@dataclass(frozen=True, kw_only=True)
class DealFile:
    """`cluster` has no offering. `terms` is None if the file has neither an offering nor loans.
    `offering` is that section as it is written. `unread` has the errors of those of its values
    that a deal can do without."""

    cluster: ClusterFile
    terms: FundingTerms | None
    offering: Mapping[str, Any]
    unread: Sequence[str] = ()

    def outlook(self) -> Outlook:
        """Compute the deal as it is written, and warn if an offering of it would differ."""
        terms = self.terms
        if terms is None:
            return self.cluster.outlook()
        written = terms.as_written()
        outlook = funded_outlook(terms, written, self.cluster.forecast)
        return replace(outlook, caveats=tuple(self._caveats(terms, written)))

    def _caveats(self, terms: FundingTerms, written: Funding) -> Iterator[Doubt]:
        if difference := _difference_of_offering(terms, written):
            yield Doubt("Cannot be offered as written", difference)
        if unused := terms.unused_credit(written):
            yield Doubt("Loans are not used in full", f"{unused}.")
        if self.unread:
            text = f"Invalid values in [offering] are not used: {'; '.join(self.unread)}."
            yield Doubt("Invalid values are not used", text)


def _difference_of_offering(terms: FundingTerms, written: Funding) -> str | None:
    if shortfall := terms.shortfall():
        text = f"An offering of this deal would show no return: {shortfall}."
        if written.shares > terms.size.hard_cap:
            text += (
                f" To pay for the hardware, these figures assume"
                f" {counted(written.shares, 'share')}, which is more than hardCap."
            )
        return text
    offered = terms.on_chain()
    if offered == written:
        return None
    return (
        f"An offering of this deal would sell {counted(offered.shares, 'share')} and borrow"
        f" only {limit_dollars(offered.debt_usd6)}, because {LENDING_RULE}."
    )


def read(path: Path) -> DealFile:
    """Raises InvalidInput if the file is unreadable or invalid."""
    return read_document(read_table(path), path, ())


def read_document(document: dict[str, Any], path: Path | None, changes: Sequence[str]) -> DealFile:
    """Like `read`, for content that is already loaded, with `KEY=VALUE` changes."""
    if "owned" in document:
        cluster = cluster_file.read_document(document, path, changes, needs_gpus=False)
        return DealFile(cluster=cluster, terms=cluster.funding_terms, offering={})
    offering = document.pop("offering", None)
    loan_tables = document.pop("loans", [])
    cluster = cluster_file.read_document(document, path, changes, needs_gpus=False)
    spec = cluster.typed_spec
    problems = Problems()
    loans = offering_terms.parse_loans(loan_tables, problems) or ()
    size = None
    if offering is not None:
        size = offering_terms.parse_size(
            offering, spec.price_paid_usd6, cluster.authorised_shares, problems
        )
    problems.raise_any(str(path))
    if size is None and not loans:
        return DealFile(cluster=cluster, terms=None, offering={})
    if size is None:
        borrowed_usd6 = sum(loan.principal_usd6 for loan in loans if not loan.is_spare)
        size = _size_at_cost(cluster, borrowed_usd6)
        offering = {}
    unread = []

    def optional(term: Term, default: int) -> int:
        try:
            return term.read(offering, default)
        except InvalidInput as error:
            unread.append(error.message)
            return default

    test_epochs = optional(ACCEPTANCE_TEST, DEFAULT_TEST_EPOCHS)
    caps = CostCaps(optional(MAX_TARIFF, 0), optional(MAX_CONTRACTED_RATE, 0))
    terms = FundingTerms(spec=spec, size=size, loans=loans, test_epochs=test_epochs, caps=caps)
    return DealFile(cluster=cluster, terms=terms, offering=offering, unread=unread)


def _size_at_cost(cluster: ClusterFile, borrowed_usd6: int) -> SaleSize:
    price_paid_usd6 = cluster.typed_spec.price_paid_usd6
    require_price(cluster.share_cost_usd6)
    if borrowed_usd6 >= price_paid_usd6:
        raise InvalidInput(
            f"the loans of {dollars(borrowed_usd6)} cover the hardware's whole price, so shares"
            f" would cost nothing: the loans must be below pricePaid, {dollars(price_paid_usd6)}",
            value=borrowed_usd6,
            limit=price_paid_usd6,
        )
    return SaleSize(cluster.share_cost_usd6, 1, cluster.authorised_shares // UNIT)


def require_price(share_usd6: int) -> None:
    if not share_usd6:
        raise InvalidInput(
            "a share would cost nothing: set the hardware's price, pricePaid, in the cluster's file"
        )
