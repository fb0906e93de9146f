"""Checks the arguments with which `create_cluster` raises money."""

from collections.abc import Mapping
from typing import Final

from pydantic.alias_generators import to_camel

from rackstream.domain.errors import InvalidInput, Malformed, Oversized, short_repr
from rackstream.domain.formatting import UNIT, price, shares
from rackstream.domain.revenue.financing_limits import MAX_LOANS
from rackstream.domain.types import Address
from rackstream.finance.offerings.plans import MAX_ALLOTMENTS
from rackstream.kit.units import PERCENT
from rackstream.library import values
from rackstream.library.shortcuts.deal_terms import DealLoan, DealTerms
from rackstream.own.clusters.deal.funding import PlannedLoan
from rackstream.own.clusters.offering_terms import (
    MAX_PRINCIPAL_USD6,
    MIN_PRINCIPAL_USD6,
    parse_repayment,
)
from rackstream.own.clusters.terms import MAX_RATE, SHORTEST_TERM, Term

_LOAN_KEYS: Final = ("lender", "dollars", "rate", "months")
_RATE: Final = Term("rate", "rate", PERCENT, MAX_RATE.limits)
_FORECAST_ALIASES: Final = {"rent": "price", "utilization": "utilisation"}


def deal_terms(holders: Mapping[Address, int], share_price: object, loans: object) -> DealTerms:
    """`holders` are in 10⁻⁶ shares. Raises InvalidInput."""
    price_usd6 = values.dollars("share_price", share_price)
    if not price_usd6:
        raise Malformed("share_price", share_price, "a price above zero, such as 100")
    if not holders:
        raise InvalidInput(
            "the argument share_price creates an offering, which needs buyers: add them, as in"
            " holders={'TEST::1': 500}"
        )
    whole = subscriptions(holders)
    listed = loans if isinstance(loans, list | tuple) else [loans]
    if len(listed) > MAX_LOANS:
        raise Oversized("loans", len(listed), MAX_LOANS)
    return DealTerms(
        share_price_usd6=price_usd6,
        subscriptions=whole,
        loans=[_loan(loan, rank) for rank, loan in enumerate(listed, start=1)],
    )


def subscriptions(holders: Mapping[Address, int]) -> dict[Address, int]:
    """Convert 10⁻⁶ shares to the whole shares that an offering sells. Raises InvalidInput."""
    if len(holders) > MAX_ALLOTMENTS:
        raise Oversized("holders for an offering", len(holders), MAX_ALLOTMENTS)
    if all(units < UNIT for units in holders.values()):
        raise InvalidInput(
            "the argument `holders` takes numbers of whole shares, not fractions of the cluster:"
            " for 60 % and 40 %, give 600 and 400",
            value=max(holders.values()),
            limit=UNIT,
        )
    for holder, units in holders.items():
        if units % UNIT:
            whole = max(units // UNIT, 1)
            raise InvalidInput(
                f"an offering sells whole shares: for {holder}, give {whole:,}, not"
                f" {shares(units)}",
                value=units,
                limit=whole * UNIT,
            )
    return {holder: units // UNIT for holder, units in holders.items()}


def _loan(given: object, rank: int) -> DealLoan:
    expected = f"a dictionary with the keys {', '.join(_LOAN_KEYS)}"
    if not isinstance(given, Mapping):
        raise Malformed("a loan", given, expected)
    if unknown := [key for key in given if key not in (*_LOAN_KEYS, "repayment")]:
        message = f"unknown key {short_repr(unknown[0])} in a loan: give {expected}"
        raise InvalidInput(message, value=unknown[0])
    if missing := [key for key in _LOAN_KEYS if key not in given]:
        raise InvalidInput(f"a loan lacks {missing[0]!r}: give {expected}", value=missing[0])
    usd6 = values.dollars("dollars", given["dollars"])
    if not MIN_PRINCIPAL_USD6 <= usd6 <= MAX_PRINCIPAL_USD6:
        limits = f"{price(MIN_PRINCIPAL_USD6)} to {price(MAX_PRINCIPAL_USD6)}"
        raise Malformed("a loan's amount", given["dollars"], limits)
    lender = values.address("lender", given["lender"])
    planned = PlannedLoan(
        principal_usd6=usd6,
        rate_bps=_RATE.read({"rate": values.percentage("rate", given["rate"])}),
        periods=values.count("months", given["months"], SHORTEST_TERM.limits),
        repayment=parse_repayment(given),
    )
    return DealLoan(rank=rank, lender=lender, planned=planned)


def forecast_section(name: str, given: object) -> dict[str, str]:
    """Convert a rent, or a dictionary of the keywords of `simulate`, to a file's `[forecast]`."""
    entries = given if isinstance(given, Mapping) else {"rent": given}
    section = {}
    for keyword, value in entries.items():
        key = _FORECAST_ALIASES.get(keyword, to_camel(str(keyword)))
        if key == "utilisation":
            section[key] = f"{float(values.share_of_time(keyword, value)):.2%}"
        elif key == "fees":
            section[key] = values.percentage(keyword, value)
        else:
            section[key] = values.number(keyword, value)
    if section.keys() <= {"utilisation", "fees", "fixedMonths"}:
        raise Malformed(name, given, "a rent, as in {'rent': 2.40, 'utilisation': 0.9}")
    return section
