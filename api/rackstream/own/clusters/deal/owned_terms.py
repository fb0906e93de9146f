"""The section `owned` of a cluster's file, for GPUs that their owner already runs.

Such a cluster gets an offering's protections from a token issue (`../token_issue.py`). The owner
is its sponsor, supplier, operator and only subscriber. This module derives the offering's terms.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from rackstream.base.files.config import Problems, as_table, check_keys
from rackstream.domain.errors import Incoherent
from rackstream.domain.formatting import UNIT, counted, price
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import DAY_SECONDS, EPOCH_SECONDS, YEAR_SECONDS, ZERO_DIGEST, Address
from rackstream.kit.units import SECONDS
from rackstream.own.clusters import offering_terms
from rackstream.own.clusters.offering_terms import ALLOTMENT_SECONDS, OfferingPlan
from rackstream.own.clusters.terms import (
    ACCEPTANCE_TEST,
    LIFE_YEARS,
    MAX_CONTRACTED_RATE,
    MAX_TARIFF,
    Term,
    keys_of,
)
from rackstream.own.clusters.token_issue import is_token_issue

AGE: Final = Term("age", "age", SECONDS, (0, 30 * YEAR_SECONDS))
CLOSES_AFTER: Final = Term("closesAfter", "closesAfter", SECONDS, (EPOCH_SECONDS, 30 * DAY_SECONDS))

_TOKEN_SUM_USD6: Final = UNIT
_DELIVERY_SECONDS: Final = 60 * DAY_SECONDS
"""The time for going live, and for repeating a failed test."""

_CHARTER_KEYS: Final = keys_of(ACCEPTANCE_TEST, MAX_TARIFF, MAX_CONTRACTED_RATE) | {
    "minShares",
    "maxHolders",
    "excludedCountries",
    "lockRetail",
    "lockProfessional",
    "lockInstitution",
}
KEYS: Final = _CHARTER_KEYS | {AGE.key, CLOSES_AFTER.key, "trustee", "transferAgent", "prospectus"}
_DIGEST: Final = re.compile(r"0x[0-9a-fA-F]{64}")

_UNDECIDED: Final = {
    "closesAt": "2000-01-01",
    "deliverBy": "2002-01-01",
    **dict.fromkeys(("payee", "operator", "transferAgent"), f"0x{1:040x}"),
}
"""Stand-ins for the terms that `OwnedIssue.offering` sets."""


@dataclass(frozen=True, kw_only=True)
class OwnedIssue:
    """The parsed section. The dates and accounts of `draft` are stand-ins."""

    age_seconds: int
    open_seconds: int
    trustee: Address | None
    transfer_agent: Address | None
    draft: OfferingPlan

    @property
    def token_sum_usd6(self) -> int:
        return self.draft.sale.hard_cap * self.draft.sale.price_usd6

    def offering(self, owner: Address, closes_at: int) -> OfferingPlan:
        draft = self.draft
        test_seconds = draft.charter.test_epochs * EPOCH_SECONDS
        deliver_by = closes_at + ALLOTMENT_SECONDS + test_seconds + _DELIVERY_SECONDS
        transfer_agent = self.transfer_agent or owner
        return replace(
            draft,
            sale=replace(draft.sale, payee=owner, closes_at=closes_at, deliver_by=deliver_by),
            charter=replace(draft.charter, operator=owner, transfer_agent=transfer_agent),
        )

    def describe(self) -> Iterator[str]:
        sale = self.draft.sale
        test = counted(self.draft.charter.test_epochs, "hour")
        yield (
            f"The owner takes all {counted(sale.hard_cap, 'share')} for"
            f" {price(self.token_sum_usd6)}. It can borrow and sell shares once the"
            f" GPUs have passed a test of {test}."
        )
        yield from self.draft.prior_claims.describe()

    def warnings(self, life_seconds: int) -> Iterator[str]:
        # The contracts allow no life below a year.
        if life_seconds > max(LIFE_YEARS * YEAR_SECONDS - self.age_seconds, YEAR_SECONDS):
            yield (
                f"life is {SECONDS.show(life_seconds)}, although the GPUs are"
                f" {SECONDS.show(self.age_seconds)} old. It counts from going live, and new GPUs"
                f" usually get {LIFE_YEARS} years. A life that is too long overstates the return"
            )
        yield from self.draft.warnings()


def parse(
    section: object,
    loans: object,
    spec: Mapping[str, bytes | int],
    authorised_shares: int | None,
    folder: Path,
    problems: Problems,
) -> OwnedIssue | None:
    """Parse the sections `owned` and `loans`; None if there are problems."""
    check = problems.check
    given = check(as_table, section, "owned") or {}
    check_keys(given, KEYS, "[owned]", problems.add)
    age_seconds = check(AGE.read, given)
    open_seconds = check(CLOSES_AFTER.read, given, DAY_SECONDS)
    trustee = check(parse_address, given.get("trustee"), "trustee")
    transfer_agent = check(parse_address, given.get("transferAgent"), "transferAgent")
    value_usd6 = spec.get("pricePaidUsd6")
    if authorised_shares is None or not isinstance(value_usd6, int):
        return None
    shares = authorised_shares // UNIT
    price_usd6 = max(_TOKEN_SUM_USD6 // shares, 1)
    if not is_token_issue(raised_usd6=shares * price_usd6, price_paid_usd6=value_usd6):
        problems.add(_too_cheap(value_usd6, shares * price_usd6))
        return None
    offering = {key: given[key] for key in given.keys() & _CHARTER_KEYS} | _UNDECIDED
    offering |= {"price": price(price_usd6), "softCap": shares, "hardCap": shares, "onOrder": "0%"}
    offering["prospectus"] = _prospectus(given.get("prospectus"))
    if ACCEPTANCE_TEST.field not in offering:
        offering.setdefault(ACCEPTANCE_TEST.key, "1 hour")
    draft = offering_terms.parse(offering, loans, spec, authorised_shares, folder, problems)
    if draft is None or age_seconds is None or open_seconds is None:
        return None
    return OwnedIssue(
        age_seconds=age_seconds,
        open_seconds=open_seconds,
        trustee=trustee,
        transfer_agent=transfer_agent,
        draft=draft,
    )


def _prospectus(value: object) -> object:
    """A file's name stays as it is. A digest stands in for the file, so that it need not travel."""
    if value is None:
        return ZERO_DIGEST
    return bytes.fromhex(str(value)[2:]) if _DIGEST.fullmatch(str(value)) else value


def _too_cheap(value_usd6: int, token_sum_usd6: int) -> Incoherent:
    limit = 100 * token_sum_usd6
    return Incoherent(
        f"pricePaid is {price(value_usd6)}, but must be above {price(limit)} with [owned]: give the"
        " value of all GPUs today",
        value=value_usd6,
        limit=limit,
    )
