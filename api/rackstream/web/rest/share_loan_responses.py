"""The values of the models in `share_loan_schemas.py`."""

from __future__ import annotations

from rackstream.domain.signing.codec import to_hex
from rackstream.features.share_loans.messages import describe_event
from rackstream.features.share_loans.reader.book import LoanEntry
from rackstream.features.share_loans.reader.positions import FundedLoanOffer, LoanPosition
from rackstream.web.rest import share_loan_schemas as schemas


def offer(found: FundedLoanOffer) -> schemas.ListedShareLoanOffer:
    terms = found.offer.terms
    return schemas.ListedShareLoanOffer(
        offer_id=to_hex(found.offer.id),
        maker=terms.maker,
        taker=terms.taker,
        cluster_id=terms.cluster_id,
        amount_usd6=str(terms.amount_usd6),
        min_usd6=str(terms.min_usd6),
        limit_usd6=str(terms.limit_usd6_per_share),
        rate_bps=terms.rate_bps,
        notice_days=terms.notice_days,
        expires_at=terms.expires_at,
        salt=terms.salt,
        left_usd6=str(found.offer.left_usd6),
        covered_usd6=str(found.covered_usd6),
    )


def loan(found: LoanPosition) -> schemas.ListedShareLoan:
    history, terms = found.history, found.history.offer.terms
    return schemas.ListedShareLoan(
        cluster_id=history.id.cluster_id,
        borrower=history.id.borrower,
        holder=found.holder,
        lender=history.lender,
        wallet=history.wallet,
        phase=found.phase,
        offer_id=to_hex(history.offer.id),
        rate_bps=terms.rate_bps,
        notice_days=terms.notice_days,
        limit_usd6=str(terms.limit_usd6_per_share),
        borrowed_at=history.borrowed_at,
        borrowed_usd6=str(history.borrowed_usd6),
        debt_usd6=str(found.debt_usd6),
        interest_paid_usd6=str(history.interest_paid_usd6),
        principal_paid_usd6=str(history.principal_paid_usd6),
        forgiven_usd6=str(history.forgiven_usd6),
        collateral_units=str(found.shares),
        frozen_units=str(found.frozen_shares),
        uncollected_usd6=str(found.uncollected_usd6),
        notice_ends_at=history.notice_ends_at or None,
        for_sale_units=str(found.shares_for_sale),
        price_usd6=str(found.price_usd6) if found.shares_for_sale else None,
        floor_usd6=str(found.floor_usd6),
    )


def event(number: int, entry: LoanEntry) -> schemas.ShareLoanEvent:
    return schemas.ShareLoanEvent(
        number=number,
        name=entry.event.name,
        time=entry.time,
        transaction=to_hex(entry.event.log.tx_hash),
        text=describe_event(entry.event) or "",
        arguments={
            name: to_hex(value) if isinstance(value, bytes) else str(value)
            for name, value in entry.event.fields.items()
        },
    )
