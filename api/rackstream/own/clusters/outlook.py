"""Forecasts a share's return if rents stay flat, or fall by 10 % or 20 % a year.

This forecast is called an outlook. The module builds outlooks for planned clusters, and has the
texts of all outlooks. `invest/outlooks` builds outlooks for existing clusters.
"""

import re
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, fields, replace
from enum import StrEnum
from fractions import Fraction
from functools import lru_cache
from math import ceil, floor
from typing import Any, Final, NamedTuple

from rackstream.base.files.config import check_keys
from rackstream.chain.views import ClusterSpec
from rackstream.domain.errors import Incoherent, Malformed, Oversized
from rackstream.domain.formatting import UNIT, counted, price, whole_dollars, yearly
from rackstream.domain.revenue.outlook.assumptions import (
    MONTH_HOURS,
    YEAR_MONTHS,
    Assumptions,
    Contract,
    Deal,
    Debt,
)
from rackstream.domain.revenue.outlook.case import Case, LenderResult
from rackstream.domain.revenue.token_sales import TokenSales
from rackstream.domain.revenue.waterfall_replay import CostTerms
from rackstream.domain.types import BPS, EPOCH_SECONDS, Epoch
from rackstream.kit.units import DOLLARS, PERCENT
from rackstream.own.clusters.deal.forecast import (
    DEFAULT_UTILISATION_BPS,
    PRICE,
    UTILISATION,
    Forecast,
)
from rackstream.own.clusters.deal.funding import Funding, FundingTerms
from rackstream.own.clusters.deal.unusual_terms import HIGH_RENT, CostCaps, unusual_terms
from rackstream.own.clusters.terms import Term
from rackstream.own.clusters.token_terms import TOKEN_KEYS, read_token_sales

RENT_CHANGES_BPS: Final = (0, -1_000, -2_000)
MIDDLE_CHANGE_BPS: Final = RENT_CHANGES_BPS[1]
_LESS_RENT_BPS: Final = 1_500
STAKE_USD6: Final = 1_000 * UNIT

NO_ADVICE: Final = "This is a calculation, not advice or a promise."
REPAID_SOONER: Final = (
    "The holders’ figures and the monthly accounts assume equal payments over the GPUs’ life, which"
    " is faster than the loan’s terms demand."
)

_RENT: Final = replace(PRICE, key="rent", field="rent")
_OWN: Final = {
    "price": ("price_usd6", Term("price", "price", DOLLARS, (1, 10**15))),
    "rent": ("rent_usd6", _RENT),
    "utilisation": ("utilisation_bps", UTILISATION),
    "resale": ("resale_usd6", Term("resale", "resale", DOLLARS, (0, 10**13))),
    "rent_change": ("rent_change_bps", Term("rent change", "rent change", PERCENT, (0, BPS))),
}
"""The field, unit and limits of each assumption that a user can override."""

_case: Final = lru_cache(maxsize=256)(Case)
"""Creates a `Case`, with a cache, so that its figures are computed once for all visitors."""


class Basis(StrEnum):
    """The source of an outlook's assumptions about the rent and the number of hours sold."""

    MEASURED = "measured"
    FORECAST = "forecast"
    OWN = "own"
    NONE = "none"


class Doubt(NamedTuple):
    """A reason not to rely on a return, as a label and in full. Orders show its `risk`, if any.
    That text has no figure that changes by the hour, or investors would have to confirm again."""

    label: str
    text: str
    risk: str | None = None
    is_grave: bool = False


@dataclass(frozen=True)
class Outlook:
    """A cluster's expected return, and the assumptions behind it. `outside_usd6` is the rent earned
    outside the platform. `notes` name the figures' sources. If the figures are unreliable,
    `warning` says why."""

    deal: Deal
    assumed: Assumptions
    basis: Basis
    notes: tuple[str, ...] = ()
    caveats: tuple[Doubt, ...] = ()
    unusual: tuple[tuple[str, str], ...] = ()
    """The name and the figures of each unusual term that raises the return."""
    is_capped: bool = False
    """Whether the measured rent was lowered to what the cluster's payments so far support."""
    outside_usd6: int = 0
    is_prepaid: bool = False
    """Whether all of `outside_usd6` comes from the Prepayments contract."""
    is_rough: bool = False
    """Whether the rent was measured from payments that do not state their periods."""
    changes_bps: tuple[int, ...] = RENT_CHANGES_BPS
    tokens: TokenSales | None = None
    """The sales that the rent was computed from."""
    based_on: range | None = None
    """The epochs whose revenue gave a measured rent."""
    no_rent: str = "Nothing is measured yet, and the issuer has published no forecast."
    """The reason if the basis is NONE."""
    shortfall: str | None = None
    """The money that an offering cannot raise. Its return would be that of unpaid hardware."""
    open_contracts: tuple[Contract, ...] = ()
    """Contracted rent that can still be taken back, or that a related party pays."""
    fixed_hours: int = 0
    """How long today's rent is fixed, as the issuer claims."""
    uneven_rents_usd6: tuple[int, ...] = ()
    """The lowest and the highest plausible rent, if the ledger's cross-check fails."""
    power_refund_usd6: int = 0
    """The operator's refunds of electricity, per busy GPU-hour. No case counts on them."""

    @property
    def missing(self) -> str | None:
        """The reason why there is no outlook, or None if there is one."""
        if self.deal.hours <= 0:
            return (
                "There is no outlook: the hardware is retired, past its life, or was never bought."
            )
        if self.shortfall:
            return f"There is no estimate, because {self.shortfall}."
        if self.basis is Basis.NONE:
            return f"{self.no_rent} Name a rent."
        return None if self.assumed.price_usd6 else "The shares have no price. Name one."

    @property
    def lenders_loss(self) -> Doubt | None:
        """The warning that lenders lose money in the middle case."""
        if self.missing or not self.deal.debts or not self.middle_case.lenders_lost_usd6:
            return None
        label = "Lenders may be left unpaid"
        lost = whole_dollars(self.middle_case.lenders_lost_usd6)
        text = f"{label}: {lost} at the end of the GPUs’ life."
        if self.middle_case.is_repaid_sooner:
            text += f" {REPAID_SOONER}"
        risk = "In the outlook’s middle case, debt is still open at the end of the GPUs’ life."
        return Doubt(label, text, risk, is_grave=True)

    @property
    def uneven_returns_bps(self) -> list[int]:
        """The middle case's return at each of `uneven_rents_usd6`."""
        rents_usd6 = () if self.missing else self.uneven_rents_usd6
        return [self._at_rent(usd6).middle_case.return_bps for usd6 in rents_usd6]

    @property
    def uneven_range(self) -> str | None:
        return _range_of(returns_bps) if (returns_bps := self.uneven_returns_bps) else None

    @property
    def _unevenness(self) -> Doubt | None:
        if not self.uneven_range:
            return None
        # The rents are not named. After an outage, they are rents that nobody has paid.
        return Doubt(
            "Uneven revenue",
            "Revenue is uneven: depending on which recent months are typical, the middle case"
            f" returns {self.uneven_range} a year.",
            "Recent months differ, so the outlook can give the return only as a range.",
        )

    def _at_rent(self, rent_usd6: int) -> Outlook:
        """Return a copy with another measured rent. The cap on prepaid rent still applies."""
        assumed = self.assumed
        lasting_usd6 = assumed.lasting_rent_usd6
        if lasting_usd6 == assumed.rent_usd6:
            lasting_usd6 = None
        changed = replace(assumed, rent_usd6=rent_usd6, lasting_rent_usd6=lasting_usd6)
        return replace(self, assumed=changed)

    @property
    def unverified_income(self) -> Doubt | None:
        """The doubt about income from outside, which can be the operator's own money."""
        if not (self.outside_usd6 and self.cases):
            return None
        if self.is_prepaid:
            label = "Prepaid by an unverified payer"
        else:
            label = f"Income is {'' if self.is_all_outside else 'partly '}self-reported"
        text = "The return can be inflated."
        return Doubt(label, text, text)

    @property
    def doubts(self) -> list[Doubt]:
        return [doubt for doubt in (*self.caveats, self._unevenness, self.lenders_loss) if doubt]

    @property
    def warning(self) -> str | None:
        return " ".join(doubt.text for doubt in self.doubts) or None

    @property
    def labels(self) -> list[str]:
        """What stands beside the return, in a few words each."""
        labels = [doubt.label for doubt in self.doubts]
        if self.is_capped:
            labels.append("Capped: a higher rent is unproven")
        if self.unusual:
            labels.append(f"Unusual terms: {', '.join(name for name, _ in self.unusual)}")
        return labels

    def with_terms(self, spec: ClusterSpec, caps: CostCaps) -> Outlook:
        """Return a copy that names the issuer's unusual terms. A measured rent is no term."""
        rent_usd6 = self.assumed.net_rent_usd6 if self.basis is Basis.FORECAST else 0
        found = unusual_terms(spec, self.deal, caps, forecast_rent_usd6=rent_usd6)
        return replace(self, unusual=tuple(found.items()))

    @property
    def cases(self) -> list[Case]:
        changes = () if self.missing else self.changes_bps
        return [_case(self.deal, replace(self.assumed, rent_change_bps=bps)) for bps in changes]

    @property
    def middle_case(self) -> Case:
        """The case in which rents fall by 10 % a year, or else the only one."""
        change_bps = self.changes_bps[0] if len(self.changes_bps) == 1 else MIDDLE_CHANGE_BPS
        return _case(self.deal, replace(self.assumed, rent_change_bps=change_bps))

    @property
    def contract_case(self) -> Case | None:
        """The middle case, if the contracts hold that nothing guarantees. None without any."""
        if self.missing or not (self.open_contracts or self.fixed_hours):
            return None
        deal = replace(self.deal, contracts=(*self.deal.contracts, *self.open_contracts))
        return _case(deal, replace(self.middle_case.assumed, fixed_hours=self.fixed_hours))

    @property
    def named_cases(self) -> dict[str, Case]:
        """All cases by their titles, with `contract_case` last."""
        named = {name_of(case): case for case in self.cases}
        held = self.contract_case
        return named | {"If its contracts hold": held} if held else named

    @property
    def remarks(self) -> tuple[str, ...]:
        """Unusual terms, the notes, and what an error in a measured rent would do."""
        notes = self.notes
        if terms := "; ".join(figures for _, figures in self.unusual):
            notes = (f"Unusual terms raise this return: {terms}.", *notes)
        if self.missing or self.basis is not Basis.MEASURED:
            return notes
        rent_usd6 = self.assumed.rent_usd6
        if self.power_refund_usd6:
            # If refunds stayed level while rents fall, calling rent a refund would pay off.
            refunded = self._at_rent(rent_usd6 + self.power_refund_usd6)
            notes += (
                f"If power refunds of {price(self.power_refund_usd6)} per busy GPU-hour go on, and"
                f" fall as rents do, the return is {refunded.return_range} a year.",
            )
        lower = self._at_rent(rent_usd6 * (BPS - _LESS_RENT_BPS) // BPS)
        less = PERCENT.show(_LESS_RENT_BPS)
        return (*notes, f"With {less} less rent, the return is {lower.return_range} a year.")

    @property
    def is_all_outside(self) -> bool:
        return 0 < self.outside_usd6 == self.assumed.rent_usd6

    def without_outside(self, case: Case) -> Case:
        rent_usd6 = case.assumed.rent_usd6 - self.outside_usd6
        return _case(case.deal, replace(case.assumed, rent_usd6=rent_usd6))

    def assuming(self, **typed: object) -> Outlook:
        """Return a copy with the user's assumptions applied. Raises InvalidInput."""
        check_keys(typed, {*_OWN, *TOKEN_KEYS, "rents"}, "the assumptions")
        texts = {name: str(value).strip() for name, value in typed.items() if value is not None}
        texts = {name: text for name, text in texts.items() if text}
        if "rents" in texts:
            return self._with_yearly_rents(texts)
        tokens = read_token_sales(typed, forecast=self.tokens)
        own: dict[str, Any] = {
            field: _read(term, texts[name]) for name, (field, term) in _OWN.items() if name in texts
        }
        if tokens:
            own["rent_usd6"] = tokens.rent_down_usd6
        outlook = replace(self, assumed=replace(self.assumed, **own))
        if "rent_change_bps" in own:
            outlook = replace(outlook, changes_bps=(own["rent_change_bps"],))
        if "rent_usd6" in own:
            outlook = replace(
                outlook,
                assumed=outlook.assumed.with_rent(own["rent_usd6"]),
                basis=Basis.OWN,
                outside_usd6=0,
                tokens=tokens,
                based_on=None,
                uneven_rents_usd6=(),
                is_capped=False,
                unusual=tuple(term for term in self.unusual if HIGH_RENT not in term),
            )
        if own:
            keys = ", ".join(term.key for field, term in _OWN.values() if field in own)
            outlook = replace(outlook, notes=(f"Your own figures replace: {keys}.", *self.notes))
        return outlook

    def _with_yearly_rents(self, texts: dict[str, str]) -> Outlook:
        first, *later = texts.pop("rents").split()
        if not texts.keys().isdisjoint({"rent", "rent_change", *TOKEN_KEYS}):
            raise Incoherent(
                "a list of yearly rents sets the rent and its change: leave out any other rent,"
                " rent change or token price"
            )
        years = max(-(-self.deal.hours // (YEAR_MONTHS * MONTH_HOURS)), 1)
        if len(later) >= years:
            raise Oversized("yearly rents for the hardware's life", len(later) + 1, years)
        outlook = self.assuming(**texts, rent=first)
        later_usd6 = tuple(_read(_RENT, text) for text in later)
        assumed = replace(outlook.assumed, later_rents_usd6=later_usd6)
        return replace(outlook, assumed=assumed, changes_bps=(0,))

    @property
    def income_per_million_tokens_usd6(self) -> int | None:
        """Rounded down. None if the rent was not computed from tokens."""
        rent_usd6 = self.assumed.net_rent_usd6
        return floor(self.tokens.per_million_usd6(rent_usd6)) if self.tokens else None

    @property
    def cost_per_million_tokens_usd6(self) -> int | None:
        """The running cost of all hours, also idle ones, for a million tokens sold. Rounded up."""
        if self.tokens is None:
            return None
        deal = self.deal
        busy = Fraction(self.assumed.utilisation_bps, BPS)
        energy_wh = ceil(deal.idle_wh + (deal.busy_wh - deal.idle_wh) * busy)
        busy_hour_usd6 = deal.terms.cost(1, energy_wh) / (deal.terms.gpu_count * busy)
        return ceil(self.tokens.per_million_usd6(busy_hour_usd6))

    def break_even_prices_usd6(self, case: Case) -> dict[str, int] | None:
        """Today's prices for a million tokens of each kind that give a return of zero."""
        if self.tokens is None or case.break_even_rent_usd6 is None:
            return None
        return self.tokens.prices_up_usd6(case.break_even_rent_usd6)

    @property
    def premise(self) -> str:
        assumed = self.assumed
        resale = self.assumed.resale_usd6
        fees = f", less {PERCENT.show(assumed.fees_bps)} in fees" if assumed.fees_bps else ""
        return (
            f"At {price(assumed.price_usd6)} per share,"
            f" with {PERCENT.show(assumed.utilisation_bps)}"
            f" of the GPU-hours sold at {price(assumed.rent_usd6)} today{fees}, for"
            f" {len(self.cases[0].months)} months, and"
            f" {f'a resale at {price(resale)} per GPU' if resale else 'no resale'}"
        )

    @property
    def return_range(self) -> str:
        """Format the range of yearly returns in whole per cent; a dash if there are no cases."""
        return _range_of(case.return_bps for case in self.cases)

    @property
    def return_summary(self) -> str:
        """Format the middle case's yearly return, with the range in brackets. If revenue is uneven,
        the middle case is itself a range."""
        if not self.cases:
            return "–"
        if self.uneven_range:
            return f"{self.uneven_range} (uneven revenue)"
        middle = _range_of([self.middle_case.return_bps])
        return middle if middle == self.return_range else f"{middle} ({self.return_range})"

    def results(self) -> Iterator[str]:
        """Describe each case in one sentence."""
        for name, case in self.named_cases.items():
            payback = case.payback_month
            default = case.default_month
            outcome = f"paid back in month {payback}" if payback else "never paid back"
            if default:
                outcome += f", a loan defaults in month {default}"
            if lost_usd6 := case.lenders_lost_usd6:
                outcome += f", lenders lose {whole_dollars(lost_usd6)}"
            yield (
                f"{name}: {whole_dollars(case.back_usd6(STAKE_USD6))} back,"
                f" {return_of(case)} a year, {outcome}."
            )

    def describe(self) -> list[str]:
        if self.missing:
            return [self.missing]
        heading = f"{self.premise}, {whole_dollars(STAKE_USD6)} would earn:"
        sooner = [REPAID_SOONER] if self.middle_case.is_repaid_sooner else []
        return [heading, *(f"  {line}" for line in (*self.results(), *sooner, *self.remarks))]


def _range_of(returns_bps: Iterable[int]) -> str:
    ends = sorted({(bps + 50) // 100 for bps in returns_bps})
    shown = dict.fromkeys(f"{end:,}%".replace("-", "−") for end in ends[:1] + ends[-1:])
    return " to ".join(shown) or "–"


def name_of(case: Case) -> str:
    if case.assumed.later_rents_usd6:
        return "Your yearly rents"
    change = case.assumed.rent_change_bps
    direction = "rise" if change > 0 else "fall"
    return f"Rents {direction} {PERCENT.show(abs(change))} a year" if change else "Rents stay flat"


def return_of(result: Case | LenderResult) -> str:
    """Format a yearly return, rounded to the nearest tenth of a per cent."""
    return yearly(result.return_bps + 5)


def _read(term: Term, text: str) -> int:
    """Parse a typed assumption. "%" is optional, and only the rent's change can be negative."""
    is_negative = term.key == "rent change" and text.startswith(("-", "−"))
    number = text[is_negative:]
    if term.unit is PERCENT and not number.endswith("%"):
        if re.fullmatch(r"0?\.\d*[1-9]\d*", number):
            raise Malformed(term.key, text, "a percentage with a % sign, such as 70% or 0.7%")
        number += "%"
    return term.read({term.key: number}) * (-1 if is_negative else 1)


def cost_terms(spec: ClusterSpec) -> CostTerms:
    """Extract the terms that set a cluster's running cost and reserve."""
    return CostTerms(Epoch(0), *(getattr(spec, part.name) for part in fields(CostTerms)[1:]))


def new_deal(spec: ClusterSpec, shares: int, debts: Iterable[Debt] = ()) -> Deal:
    """Build the financial model of a new cluster. `shares` is in millionths of a share."""
    idle, busy = (spec.gpu_count * w for w in (spec.gpu_idle_power_watts, spec.gpu_max_power_watts))
    hours = spec.depreciation_life_seconds // EPOCH_SECONDS
    return Deal(
        terms=cost_terms(spec),
        idle_wh=idle,
        busy_wh=busy,
        shares=shares,
        hours=hours,
        debts=tuple(debts),
        book_usd6=spec.price_paid_usd6,
    )


def forecast_outlook(deal: Deal, price_usd6: int, forecast: Forecast | None) -> Outlook:
    if forecast is None:
        return Outlook(deal, Assumptions(price_usd6, 0, DEFAULT_UTILISATION_BPS), Basis.NONE)
    source = "the issuer’s forecast" if forecast.is_stated else "a rough guess for this GPU model"
    assumed = Assumptions(
        price_usd6, forecast.price_usd6, forecast.utilisation_bps, fees_bps=forecast.fees_bps
    )
    note = f"Rent and hours sold are {source}. Neither is measured."
    return Outlook(deal, assumed, Basis.FORECAST, (note,), tokens=forecast.tokens)


def with_claim(outlook: Outlook, forecast: Forecast | None, age_hours: int = 0) -> Outlook:
    """Add the issuer's claim that contracts fix the rent for the cluster's first months."""
    fixed_hours = forecast.fixed_months * MONTH_HOURS - age_hours if forecast else 0
    if fixed_hours <= 0:
        return outlook
    months = counted(-(-fixed_hours // MONTH_HOURS), "month")
    note = f"The issuer says that contracts fix the rent for {months}. Nothing on chain proves it."
    return replace(outlook, fixed_hours=fixed_hours, notes=(*outlook.notes, note))


def offered_outlook(terms: FundingTerms, forecast: Forecast | None) -> Outlook:
    """Compute an offering's outlook, with as much debt as its terms and the contracts allow."""
    outlook = funded_outlook(terms, terms.on_chain(), forecast)
    return replace(outlook, shortfall=terms.shortfall())


def funded_outlook(terms: FundingTerms, funding: Funding, forecast: Forecast | None) -> Outlook:
    """Compute the outlook of a cluster that is bought with these shares and loans."""
    loans = funding.drawn
    sentences = [f"It assumes that the offering sells {counted(funding.shares, 'share')}."]
    if terms.is_token_issue:
        sentences = ["A share counts at its book value: the GPUs’ stated value, less all loans."]
    for place, loan in enumerate(loans):
        sentences.append(
            f"A loan of {loan} is repaid {'next' if place else 'first'}, {loan.schedule}."
        )
    deal = new_deal(terms.spec, funding.shares * UNIT, (loan.debt() for loan in loans))
    outlook = with_claim(forecast_outlook(deal, funding.price_usd6, forecast), forecast)
    outlook = outlook.with_terms(terms.spec, terms.caps)
    return replace(outlook, notes=(*outlook.notes, " ".join(sentences)))
