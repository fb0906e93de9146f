"""The sections `offering` and `loans` of a cluster's file. `template.py` shows their format.

`parse` rejects terms that the contracts never accept. `SaleTerms.check` makes the checks that
depend on the current date.
"""

import dataclasses
from bisect import bisect_left
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date
from functools import lru_cache
from pathlib import Path
from typing import Any, Final, NamedTuple

from rackstream.base.countries import country_names, parse_country
from rackstream.base.files.config import Problems, check_keys, sha256_of
from rackstream.domain.amounts import parse_millionths
from rackstream.domain.errors import Duplicated, Incoherent, Malformed, OutOfRange
from rackstream.domain.formatting import (
    UNIT,
    counted,
    dollars,
    exact_dollars,
    parse_utc,
    percent,
    price,
    share_count,
    shares,
    utc,
)
from rackstream.domain.revenue.financing_limits import MAX_LOANS
from rackstream.domain.revenue.repayment_tables import equal_parts, level_payments, max_payment_bps
from rackstream.domain.signing.codec import parse_address, parse_uint
from rackstream.domain.types import (
    BPS,
    DAY_SECONDS,
    EPOCH_SECONDS,
    UINT32_MAX,
    YEAR_SECONDS,
    Address,
)
from rackstream.kit.units import DOLLARS
from rackstream.own.clusters.terms import (
    ACCEPTANCE_TEST,
    MAX_CONTRACTED_RATE,
    MAX_RATE,
    MAX_TARIFF,
    ON_ORDER,
    SHORTEST_TERM,
    Term,
    keys_of,
    parse_flag,
)

ALLOTMENT_SECONDS: Final = 7 * DAY_SECONDS
"""This constant and those below mirror Offering.sol, Vehicle.sol and Facility.sol."""
MAX_OPEN_SECONDS: Final = YEAR_SECONDS
MAX_DELIVERY_SECONDS: Final = 3 * YEAR_SECONDS
DEFAULT_TEST_EPOCHS: Final = 168
MIN_PRINCIPAL_USD6: Final = 10**6
MAX_PRINCIPAL_USD6: Final = 10**17
DEFAULT_SHORTEST_TERM: Final = 36
ANY_PAYMENT_BPS: Final = 2 * BPS
"""Means "no payment limit": no loan can reach it. Loans before release 0.5.0 have this value."""

SPARE_SYMBOL: Final = "REFI"
"""The prefix of a spare loan's token symbol. Nothing else marks a loan as spare (`LoanLimits`)."""

_MAX_DAY: Final = 2**16 - 2
"""The latest day on which a lock-up can end. The Vehicle reserves day 2¹⁶ − 1 to mean "locked"."""
_CLASSES: Final = ("Retail", "Professional", "Institution")

KEYS: Final = keys_of(ON_ORDER, ACCEPTANCE_TEST, MAX_TARIFF, MAX_CONTRACTED_RATE) | {
    "price",
    "softCap",
    "hardCap",
    "closesAt",
    "deliverBy",
    "payee",
    "prospectus",
    "operator",
    "transferAgent",
    "minShares",
    "maxShares",
    "maxHolders",
    "excludedCountries",
    *(f"lock{name}" for name in _CLASSES),
}
LOAN_KEYS: Final = keys_of(MAX_RATE, SHORTEST_TERM) | {
    "rank",
    "maxPrincipal",
    "refinanceable",
    "repayment",
}


@dataclass(frozen=True)
class SaleTerms:
    """An offering's price, size in whole shares, and dates (`OfferingTerms` in IOffering.sol)."""

    price_usd6: int
    soft_cap: int
    hard_cap: int
    closes_at: int
    deliver_by: int
    on_order_bps: int
    payee: Address
    prospectus: bytes

    def as_struct(self) -> dict[str, Any]:
        return {
            "priceUsd6": self.price_usd6,
            "softCapShares": self.soft_cap,
            "hardCapShares": self.hard_cap,
            "closesAt": self.closes_at,
            "deliverBy": self.deliver_by,
            "onOrderBps": self.on_order_bps,
            "payee": self.payee,
            "prospectus": self.prospectus,
        }

    def check(self, now: int) -> None:
        """Raise OutOfRange for a date that the Offering would refuse now."""
        _require("closesAt", self.closes_at, now + 1, now + MAX_OPEN_SECONDS, utc)
        earliest = self.closes_at + ALLOTMENT_SECONDS + 1
        _require("deliverBy", self.deliver_by, earliest, now + MAX_DELIVERY_SECONDS, utc)

    def describe(self) -> Iterator[str]:
        max_usd6 = self.hard_cap * self.price_usd6
        min_usd6 = self.soft_cap * self.price_usd6
        yield (
            f"up to {counted(self.hard_cap, 'share')} at {price(self.price_usd6)}, together"
            f" {price(max_usd6)}"
        )
        yield (
            f"if fewer than {self.soft_cap:,} are sold ({price(min_usd6)}), everybody gets"
            " their money back"
        )
        yield f"subscriptions until {utc(self.closes_at)}"
        yield (
            f"GPUs accepted by {utc(self.deliver_by)} are paid for. If the cluster is not live by"
            " then, the offering fails"
        )
        yield (
            f"{self.payee} is paid {_percent(self.on_order_bps)} when the shares are sold, the rest"
            " as GPUs pass the acceptance test"
        )
        digest = self.prospectus.hex()
        yield f"SHA-256 of the prospectus: {digest}" if any(self.prospectus) else "no prospectus"


@dataclass(frozen=True)
class CharterTerms:
    """An offering's fixed limits on costs and holders (`Charter` in IVehicle.sol). `locked_until`
    is the end of the lock-up for each investor class, in days since 1970."""

    operator: Address
    transfer_agent: Address
    max_tariff: int
    max_contracted_rate: int
    test_epochs: int
    min_holding: int
    max_holding: int
    max_holders: int
    locked_until: tuple[int, ...]
    excluded_countries: tuple[int, ...]

    def as_struct(self) -> dict[str, Any]:
        return {
            "operator": self.operator,
            "transferAgent": self.transfer_agent,
            "maxTariffUsd6PerKwh": self.max_tariff,
            "maxContractedRateUsd6PerGpuHour": self.max_contracted_rate,
            "testEpochs": self.test_epochs,
            "limits": {
                "minHolding": self.min_holding,
                "maxHolding": self.max_holding,
                "maxHolders": self.max_holders,
                "lockedUntilDay": list(self.locked_until),
                "excludesCountries": bool(self.excluded_countries),
            },
            "excludedCountries": list(self.excluded_countries),
        }

    def describe(self) -> Iterator[str]:
        yield f"acceptance test: {counted(self.test_epochs, 'hour')}"
        yield f"operator {self.operator}, transfer agent {self.transfer_agent}"
        if self.min_holding:
            yield f"at least {share_count(self.min_holding)} per investor"
        if self.max_holding:
            yield f"at most {share_count(self.max_holding)} per investor"
        if self.max_holders:
            yield f"at most {counted(self.max_holders, 'investor')}"
        for name, day in zip(_CLASSES, self.locked_until, strict=True):
            if day:
                yield f"{name.lower()} investors cannot sell before {utc(day * DAY_SECONDS)}"
        if self.excluded_countries:
            yield f"not for investors from {country_names(self.excluded_countries)}"


@dataclass(frozen=True)
class LoanLimits:
    """The upper limits of a loan's terms, which buyers of shares can rely on. A spare loan
    (`is_spare`) can only refinance the loan ranked before it, so it adds no debt.

    `repayment` is the kind of schedule that the issuer plans. It is not on chain, and binds nobody.
    """

    principal_usd6: int
    rate_bps: int
    is_spare: bool = False
    payment_bps: int = ANY_PAYMENT_BPS
    repayment: str = dataclasses.field(default="level", compare=False)

    @classmethod
    def over(
        cls, principal_usd6: int, rate_bps: int, periods: int, repayment: str = "level"
    ) -> LoanLimits:
        """Compute the lowest limits that allow repayment in `periods` instalments. The instalments
        may repay equal parts of the principal, or be equal in total (level payments)."""
        payment_bps = _payment_limit_bps(rate_bps, periods)
        return cls(principal_usd6, rate_bps, payment_bps=payment_bps, repayment=repayment)

    @property
    def shortest_term(self) -> int:
        """The fewest periods that the payment limit allows; the default term without a limit."""
        if self.payment_bps >= ANY_PAYMENT_BPS:
            return DEFAULT_SHORTEST_TERM

        def is_allowed(periods: int) -> bool:
            return _payment_limit_bps(self.rate_bps, periods) <= self.payment_bps

        return 1 + bisect_left(range(1, SHORTEST_TERM.limits[1]), True, key=is_allowed)

    @property
    def max_payment_usd6(self) -> int:
        """The largest payment due in 30 days, allowing for the contract's rounding down."""
        return -(-self.principal_usd6 * (self.payment_bps + 1) // BPS)

    def __str__(self) -> str:
        text = f"at most {price(self.principal_usd6)} at up to {_percent(self.rate_bps)} a year"
        payment = f", with at most {dollars(self.max_payment_usd6)} due in 30 days"
        return text + payment if self.payment_bps < ANY_PAYMENT_BPS else text


@lru_cache(maxsize=1_024)
def _payment_limit_bps(rate_bps: int, periods: int) -> int:
    tables = (repay(rate_bps, periods) for repay in (equal_parts, level_payments))
    return max(max_payment_bps(rate_bps, table) for table in tables)


@dataclass(frozen=True)
class PriorClaims:
    """Upper limits on what is paid before the holders: running cost and loans. `loans` is ordered
    by seniority."""

    max_tariff: int
    max_contracted_rate: int
    loans: tuple[LoanLimits, ...]

    def describe(self) -> Iterator[str]:
        yield (
            f"running cost, paid before the holders earn: the trustee alone can raise it to"
            f" {price(self.max_tariff)} per kWh and"
            f" {price(self.max_contracted_rate)} per GPU-hour"
        )
        for rank, loan in enumerate(self.loans, start=1):
            purpose = f" kept to refinance loan {rank - 1}," if loan.is_spare else ""
            yield f"loan {rank},{purpose} repaid before the holders earn: {loan}"
        if not self.loans:
            yield "no loans"


@dataclass(frozen=True)
class OfferingPlan:
    """The terms that a sponsor offers. `loans` are ordered by rank; the first is repaid first."""

    sale: SaleTerms
    charter: CharterTerms
    loans: tuple[LoanLimits, ...]
    hardware_usd6: int

    @property
    def prior_claims(self) -> PriorClaims:
        return PriorClaims(self.charter.max_tariff, self.charter.max_contracted_rate, self.loans)

    def describe(self) -> Iterator[str]:
        yield from self.sale.describe()
        yield from self.charter.describe()
        yield from self.prior_claims.describe()

    def warnings(self) -> Iterator[str]:
        """Yield a warning for each value that is valid but probably a mistake."""
        yield from ON_ORDER.warnings(self.sale.on_order_bps)
        yield from MAX_TARIFF.warnings(self.charter.max_tariff)
        yield from MAX_CONTRACTED_RATE.warnings(self.charter.max_contracted_rate)
        for loan in self.loans:
            if not loan.is_spare:
                yield from MAX_RATE.warnings(loan.rate_bps)
                # "$96.000" is read as $96, a thousandth of what was meant.
                if loan.principal_usd6 <= self.hardware_usd6 // 1_000:
                    yield (
                        f"maxPrincipal is {price(loan.principal_usd6)}, for hardware that cost"
                        f" {price(self.hardware_usd6)}. It can never be raised"
                    )


def parse(
    offering: object,
    loans: object,
    spec: Mapping[str, bytes | int],
    authorised_shares: int | None,
    folder: Path,
    problems: Problems,
) -> OfferingPlan | None:
    """Parse the sections `offering` and `loans`; None if there are problems. `spec` has the valid
    fields of the cluster's specification."""
    hardware_usd6 = spec.get("pricePaidUsd6")
    sale = None
    charter = None
    if (given := _table("offering", offering, KEYS, problems)) is not None:
        sale = _sale(given, hardware_usd6, authorised_shares, folder, problems)
        charter = _charter(given, spec, problems)
    problems.check(_require_sellable, sale, charter)
    problems.check(_require_time_to_test, sale, charter)
    return problems.check(OfferingPlan, sale, charter, parse_loans(loans, problems), hardware_usd6)


class SaleSize(NamedTuple):
    """A share's price, and the fewest and most whole shares that an offering sells."""

    price_usd6: int
    soft_cap: int
    hard_cap: int


def parse_size(
    offering: object, price_paid_usd6: int, authorised_shares: int, problems: Problems
) -> SaleSize | None:
    """Parse only those keys of the section `offering` that decide what a share earns."""
    given = _table("offering", offering, KEYS, problems)
    if given is None:
        return None
    return problems.check(SaleSize, **_size(given, price_paid_usd6, authorised_shares, problems))


def _require_sellable(sale: SaleTerms, charter: CharterTerms) -> None:
    """Raise Incoherent if the minimum holding is above the hard cap, or if the limits on holders
    make the soft cap unreachable."""
    max_units = sale.hard_cap * UNIT
    if charter.min_holding > max_units:
        raise Incoherent(
            f"minShares is {shares(charter.min_holding)}, but must be at most hardCap"
            f" ({shares(max_units)})",
            value=charter.min_holding,
            limit=max_units,
        )
    held = charter.max_holding * charter.max_holders
    if held and held < sale.soft_cap * UNIT:
        raise Incoherent(
            f"the offering cannot reach its softCap of {counted(sale.soft_cap, 'share')}: it"
            f" allows only {counted(charter.max_holders, 'investor')} with"
            f" {share_count(charter.max_holding)} each. Raise maxHolders or maxShares, or lower"
            " softCap",
            value=held,
            limit=sale.soft_cap * UNIT,
        )


def _require_time_to_test(sale: SaleTerms, charter: CharterTerms) -> None:
    """Raise Incoherent if `deliverBy` leaves no time for the acceptance test."""
    earliest = sale.closes_at + ALLOTMENT_SECONDS + charter.test_epochs * EPOCH_SECONDS
    if sale.deliver_by < earliest:
        raise Incoherent(
            f"deliverBy is {utc(sale.deliver_by)}, but must be {utc(earliest)} or later. After"
            " closesAt, the offering needs a week to issue the shares, and"
            f" {counted(charter.test_epochs, 'hour')} for the acceptance test",
            value=sale.deliver_by,
            limit=earliest,
        )


def _sale(
    given: Mapping[str, Any],
    price_paid_usd6: bytes | int | None,
    authorised_shares: int | None,
    folder: Path,
    problems: Problems,
) -> SaleTerms | None:
    check = problems.check
    return check(
        SaleTerms,
        **_size(given, price_paid_usd6, authorised_shares, problems),
        closes_at=check(_moment, given, "closesAt"),
        deliver_by=check(_moment, given, "deliverBy"),
        on_order_bps=check(ON_ORDER.read, given),
        payee=check(_account, given, "payee"),
        prospectus=check(_prospectus, given, folder),
    )


def _size(
    given: Mapping[str, Any],
    price_paid_usd6: bytes | int | None,
    authorised_shares: int | None,
    problems: Problems,
) -> dict[str, int | None]:
    check = problems.check
    hard_cap = check(_whole_shares, given, "hardCap", (authorised_shares or 2**64) // UNIT)
    price_usd6 = check(_dollars, given, "price")
    check(_require_price, price_usd6, hard_cap, price_paid_usd6)
    soft_cap = check(_whole_shares, given, "softCap", hard_cap or 2**64)
    return {"price_usd6": price_usd6, "soft_cap": soft_cap, "hard_cap": hard_cap}


def _require_price(price_usd6: int, hard_cap: int, price_paid_usd6: int) -> None:
    if not 1 <= price_usd6 <= price_paid_usd6 // hard_cap:
        raise Incoherent(
            f"price is {exact_dollars(price_usd6)}, but must be between {exact_dollars(1)} and"
            f" {exact_dollars(price_paid_usd6 // hard_cap)}: {counted(hard_cap, 'share')} (hardCap)"
            f" may not cost more than the hardware, {exact_dollars(price_paid_usd6)}",
            value=price_usd6,
            limit=price_paid_usd6 // hard_cap,
        )


def _charter(
    given: Mapping[str, Any], spec: Mapping[str, bytes | int], problems: Problems
) -> CharterTerms | None:
    check = problems.check
    maximum = check(_holding, given, "maxShares", 0)
    locks = tuple(check(_lock, given, f"lock{name}") for name in _CLASSES)
    return check(
        CharterTerms,
        operator=check(_account, given, "operator"),
        transfer_agent=check(_account, given, "transferAgent"),
        max_tariff=check(_cap, given, MAX_TARIFF, spec.get("tariffUsd6PerKwh", 0)),
        max_contracted_rate=check(
            _cap, given, MAX_CONTRACTED_RATE, spec.get("contractedRateUsd6PerGpuHour", 0)
        ),
        test_epochs=check(ACCEPTANCE_TEST.read, given, DEFAULT_TEST_EPOCHS),
        min_holding=check(_holding, given, "minShares", maximum or 0),
        max_holding=maximum,
        max_holders=check(_max_holders, given),
        locked_until=None if None in locks else locks,
        excluded_countries=check(_countries, given),
    )


def _holding(given: Mapping[str, Any], field: str, maximum: int) -> int:
    amount = parse_millionths(given.get(field, 0), field)
    _require(field, amount, 0, maximum or 2**64 - 1, shares)
    return amount


def _max_holders(given: Mapping[str, Any]) -> int:
    return parse_uint(given.get("maxHolders", 0), "maxHolders", UINT32_MAX)


def _countries(given: Mapping[str, Any]) -> tuple[int, ...]:
    countries = given.get("excludedCountries", [])
    if not isinstance(countries, Sequence) or isinstance(countries, str):
        raise Malformed(
            "excludedCountries",
            countries,
            'a list of ISO 3166-1 codes or English names, such as ["US"]',
        )
    return tuple(parse_country(country, "excludedCountries") for country in countries)


def _cap(given: Mapping[str, Any], term: Term, registered: int) -> int:
    """Read the cap on a running cost. The `registered` cost is the cap's minimum and default."""
    return term.read(given, registered, (registered, UINT32_MAX))


def parse_loans(loans: object, problems: Problems) -> tuple[LoanLimits, ...] | None:
    if not isinstance(loans, list):
        problems.add(Malformed("loans", loans, "a list of tables, [[loans]] in TOML"))
        return None
    check = problems.check
    check(_require, "number of loans", len(loans), 0, MAX_LOANS)
    by_rank: dict[int, list[LoanLimits]] = {}
    for loan in loans[:MAX_LOANS]:
        given = _table("loans", loan, LOAN_KEYS, problems)
        rank = check(_rank, given, len(loans))
        term = check(SHORTEST_TERM.read, given, DEFAULT_SHORTEST_TERM)
        limits = check(
            LoanLimits.over,
            check(_principal, given),
            check(MAX_RATE.read, given),
            term,
            check(parse_repayment, given),
        )
        has_spare = check(parse_flag, given, "refinanceable")
        if rank in by_rank:
            problems.add(Duplicated("rank", rank))
        elif rank and limits:
            by_rank[rank] = [limits, replace(limits, is_spare=True)] if has_spare else [limits]
    ranked = tuple(limits for rank in sorted(by_rank) for limits in by_rank[rank])
    check(_require, "number of loans, with refinanceable ones twice", len(ranked), 0, MAX_LOANS)
    return ranked


def parse_repayment(loan: Mapping[str, Any]) -> str:
    repayment = loan.get("repayment", "level")
    if repayment not in ("level", "equal"):
        expected = '"level" for equal payments, or "equal" for equal parts of the principal'
        raise Malformed("repayment", repayment, expected)
    return str(repayment)


def _rank(given: Mapping[str, Any], count: int) -> int:
    rank = parse_uint(_value(given, "rank", "[[loans]]"), "rank")
    _require("rank", rank, 1, count)
    return rank


def _principal(given: Mapping[str, Any]) -> int:
    usd6 = _dollars(given, "maxPrincipal", "[[loans]]")
    _require("maxPrincipal", usd6, MIN_PRINCIPAL_USD6, MAX_PRINCIPAL_USD6, exact_dollars)
    return usd6


def _table(
    name: str, value: object, known: frozenset[str], problems: Problems
) -> Mapping[str, Any] | None:
    if not isinstance(value, dict):
        problems.add(Malformed(name, value, "a table of fields"))
        return None
    check_keys(value, known, f"[{name}]", problems.add)
    return value


def _value(given: Mapping[str, Any], field: str, section: str = "[offering]") -> Any:
    if field not in given:
        raise Malformed(field, None, f"a value in {section}")
    return given[field]


def _dollars(given: Mapping[str, Any], field: str, section: str = "[offering]") -> int:
    return DOLLARS.parse(_value(given, field, section), field)


def _whole_shares(given: Mapping[str, Any], field: str, maximum: int) -> int:
    amount = parse_millionths(_value(given, field), field)
    if amount % UNIT:
        raise Malformed(field, given[field], "a number of whole shares")
    _require(field, amount // UNIT, 1, maximum)
    return amount // UNIT


def _moment(given: Mapping[str, Any], field: str) -> int:
    """Convert a date, given as text or as a TOML date, to Unix time in seconds."""
    value = _value(given, field)
    try:
        return parse_utc(value.isoformat() if isinstance(value, date) else value)
    except ValueError, TypeError, AttributeError:
        expected = "a UTC date such as 2027-03-31 or 2027-03-31 12:00"
        raise Malformed(field, str(value), expected) from None


def _lock(given: Mapping[str, Any], field: str) -> int:
    """Parse the end of a lock-up into days since 1970. A time of day is rounded up to midnight."""
    day = -(-_moment(given, field) // DAY_SECONDS) if field in given else 0
    _require(field, day * DAY_SECONDS, 0, _MAX_DAY * DAY_SECONDS, utc)
    return day


def _account(given: Mapping[str, Any], field: str) -> Address:
    address = parse_address(_value(given, field), field)
    if int(address, 16) == 0:
        raise Malformed(field, address, "an address other than the zero address")
    return address


def _prospectus(given: Mapping[str, Any], folder: Path) -> bytes:
    name = _value(given, "prospectus")
    if isinstance(name, bytes):
        # No file has bytes: this is the digest that a local deal uses in place of a document.
        return name
    path = folder / str(name)
    try:
        return sha256_of(path)
    except Malformed as error:
        raise Malformed("prospectus", str(path), str(error.limit)) from None


def _require(field: str, value: int, minimum: int, maximum: int, shown: Any = str) -> None:
    if minimum <= value <= maximum:
        return
    if shown is str:
        raise OutOfRange(field, value, minimum, maximum)
    raise Incoherent(
        f"{field} is {shown(value)}, but must be between {shown(minimum)} and {shown(maximum)}",
        value=value,
        limit=maximum if value > maximum else minimum,
    )


def _percent(bps: int) -> str:
    return percent(bps, BPS)
