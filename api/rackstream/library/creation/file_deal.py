"""Casts the parties of a cluster file's offering and loans, for `create_cluster(file=…)`."""

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from rackstream.base.files.config import Problems
from rackstream.domain.errors import Incoherent, InvalidInput, Oversized
from rackstream.domain.formatting import UNIT, counted, price, share_count
from rackstream.domain.types import Address
from rackstream.library.creation.deal_input import subscriptions
from rackstream.library.shortcuts.deal_terms import DealLoan, DealTerms
from rackstream.library.shortcuts.financing import PROSPECTUS
from rackstream.library.shortcuts.role_play import StandIn
from rackstream.own.clusters import offering_terms
from rackstream.own.clusters.deal.file import DealFile
from rackstream.own.clusters.deal.funding import FundingTerms
from rackstream.own.clusters.offering_terms import MIN_PRINCIPAL_USD6, OfferingPlan
from rackstream.own.clusters.template import NO_ADDRESS
from rackstream.own.shares.contract import TEST_COUNTRY

_LENDERS: Final = [party for party in StandIn if party >= StandIn.FIRST_LENDER]


def file_deal(
    file: DealFile, holders: Mapping[Address, int], lenders: Sequence[Address]
) -> DealTerms | None:
    """Return None if the file has neither an offering nor loans. `holders` are in 10⁻⁶ shares.
    Raises InvalidInput if the contracts would refuse the deal."""
    terms = file.terms
    _require_loans_for(terms, lenders)
    if terms is None:
        return None
    if shortfall := terms.shortfall():
        raise Incoherent(
            f"{shortfall}. Raise hardCap", value=terms.on_chain().missing_usd6, limit=0
        )
    offering = _offering(file, terms)
    needed = terms.on_chain().shares
    sold = subscriptions(holders) if holders else {StandIn.INVESTOR.address: needed}
    _require_admissible(sold, needed, offering)
    shares = sum(sold.values())
    cast = [*lenders, *(party.address for party in _LENDERS[len(lenders) :])]
    selling = terms.selling(shares, shares)
    return DealTerms(
        share_price_usd6=terms.size.price_usd6,
        subscriptions=sold,
        loans=_loans(selling, cast),
        written=offering,
        unused_credit=terms.unused_credit(selling.on_chain()),
    )


def owned_deal(file: DealFile, owner: Address, lenders: Sequence[Address]) -> DealTerms:
    """The owner takes all shares. It borrows only from the `lenders` that it names."""
    terms = file.terms
    assert terms and file.cluster.owned  # noqa: PT018
    _require_loans_for(terms, lenders)
    return DealTerms(
        share_price_usd6=terms.size.price_usd6,
        subscriptions={owner: terms.size.hard_cap},
        loans=_loans(terms, lenders),
        written=file.cluster.owned.offering(owner, closes_at=0),
    )


def _require_loans_for(terms: FundingTerms | None, lenders: Sequence[Address]) -> None:
    allowed = sum(not loan.is_spare for loan in terms.loans) if terms else 0
    if len(lenders) > allowed:
        raise Oversized("lenders for the file's loans", len(lenders), allowed)


def _loans(terms: FundingTerms, lenders: Sequence[Address]) -> list[DealLoan]:
    planned = enumerate(terms.on_chain().loans, start=1)
    ranked = [(rank, loan) for rank, loan in planned if not terms.loans[rank - 1].is_spare]
    return [
        DealLoan(rank=rank, lender=lender, planned=loan)
        for (rank, loan), lender in zip(ranked, lenders, strict=False)
        if loan.principal_usd6 >= MIN_PRINCIPAL_USD6
    ]


def operator_in(deal: DealTerms) -> Address | None:
    """Return the operator that the deal's file names, if any."""
    operator = deal.written.charter.operator if deal.written else None
    return None if operator == StandIn.SPONSOR.address else operator


def _offering(file: DealFile, terms: FundingTerms) -> OfferingPlan:
    """Parse the file's offering, with stand-ins for what it leaves out."""
    stand_ins = {
        "price": price(terms.size.price_usd6),
        "softCap": terms.size.soft_cap,
        "hardCap": terms.size.hard_cap,
        "payee": StandIn.SUPPLIER.address,
        "operator": StandIn.SPONSOR.address,
        "transferAgent": StandIn.TRANSFER_AGENT.address,
    }
    if "onOrderBps" not in file.offering:
        stand_ins["onOrder"] = "0%"
    given = {key: value for key, value in file.offering.items() if value != NO_ADDRESS}
    # The dates are set when the offering opens.
    unused = {"closesAt": "2000-01-01", "deliverBy": "2002-01-01", "prospectus": PROSPECTUS}
    problems = Problems()
    cluster = file.cluster
    offering = offering_terms.parse(
        stand_ins | given | unused, [], cluster.spec, cluster.authorised_shares, Path(), problems
    )
    problems.raise_any("the section [offering]")
    assert offering is not None
    return OfferingPlan(offering.sale, offering.charter, tuple(terms.loans), offering.hardware_usd6)


def _require_admissible(sold: Mapping[Address, int], needed: int, offering: OfferingPlan) -> None:
    """Raise InvalidInput if the offering would refuse these subscriptions, or need more."""
    charter = offering.charter
    hard_cap = offering.sale.hard_cap
    total = sum(sold.values())
    if not needed <= total <= hard_cap:
        wanted = f"{needed:,}" if needed == hard_cap else f"between {needed:,} and {hard_cap:,}"
        raise InvalidInput(
            f"the holders would buy {counted(total, 'share')}, but the file's offering needs"
            f" {wanted}",
            value=total,
            limit=min(max(total, needed), hard_cap),
        )
    if 0 < charter.max_holders < len(sold):
        raise Oversized("holders for the file's maxHolders", len(sold), charter.max_holders)
    for shares in sold.values():
        allowed = min(max(shares * UNIT, charter.min_holding), charter.max_holding or 2**64)
        if allowed != shares * UNIT:
            raise InvalidInput(
                f"a holder would buy {counted(shares, 'share')}, but the file's limit is"
                f" {share_count(allowed)}: pass holders within minShares and maxShares",
                value=shares * UNIT,
                limit=allowed,
            )
    if TEST_COUNTRY in charter.excluded_countries:
        raise InvalidInput(
            f"test investors are admitted for country {TEST_COUNTRY}: remove it from"
            " excludedCountries",
            value=TEST_COUNTRY,
        )
