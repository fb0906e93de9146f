"""Writes an offering's terms as text, for the page, the REST API and the commands."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from hashlib import sha256
from typing import Any, Final, NamedTuple

from rackstream.base.countries import country_names
from rackstream.chain.views import Attestation, ClusterSpec
from rackstream.domain.formatting import counted, percent, price, shares, utc
from rackstream.domain.terms import OrderTerm, Risk, TermKind
from rackstream.domain.types import BPS, DAY_SECONDS
from rackstream.finance.offerings.contract import OfferingTerms
from rackstream.own.clusters.deal.forecast import Forecast
from rackstream.own.clusters.deal.funding import FundingTerms
from rackstream.own.clusters.deal.unusual_terms import CostCaps
from rackstream.own.clusters.offering_terms import LoanLimits, SaleSize
from rackstream.own.clusters.outlook import Outlook, offered_outlook
from rackstream.own.clusters.reader.assurance import Assurance

WITHDRAWAL_NOTICE_SECONDS: Final = 2 * DAY_SECONDS
"""Subscribers can withdraw until two days before the offering closes, as in Offering.sol."""

_CLASSES: Final = ("retail", "professional", "institutional")

_NO_EXTENSION: Final = "No lock-up can be extended once shares are issued."
FOR_THE_OWNER: Final = (
    "The GPUs’ owner takes all shares for a token sum, and can sell them on the market later. That"
    " sum is not a share’s value."
)
_WEEK_EPOCHS: Final = 7 * 24
_VOTES: Final = (
    "Holders can replace sponsor and operator. Holders of 1 % can propose. Shares that are"
    " delegated within 3 days vote, except those of sponsor, operator and related parties. A"
    " proposal needs more votes for than against, with 20 % of all shares for it or abstaining."
)


class Term(NamedTuple):
    name: str
    text: str
    is_risk: bool = False
    gist: str = ""

    @property
    def title(self) -> str:
        """The name without a promise's number. Each party sees only some of the promises."""
        return re.sub(r"^\d+\. ", "", self.name)

    @property
    def order_term(self) -> OrderTerm:
        if self.is_risk:
            return Risk(str(self), TermKind.GRAVE_RISK)
        return OrderTerm(str(self), TermKind.OFFERED, label=self.title, text=self.text)

    def __str__(self) -> str:
        return f"{self.title}: {self.text}"


class KeptPromise(Term):
    """A promise that the cluster's contracts keep. A brief review only counts these."""

    @property
    def order_term(self) -> OrderTerm:
        return OrderTerm(str(self), TermKind.KEPT_PROMISE)


class NotPromised(Term):
    """The risks that no promise covers. Their `gist` names each in a few words."""

    @property
    def order_term(self) -> OrderTerm:
        kind = TermKind.NOT_PROMISED
        return OrderTerm(str(self), kind, label=self.title, text=self.text, gist=self.gist)


@dataclass(frozen=True, slots=True)
class TermSheet:
    """The terms that a subscriber agrees to, as of Unix time `now`.

    Attributes:
        charter: The offering's fixed limits, as the struct `Charter` of the Vehicle contract.
        limits: The current limits on who may hold the share, as the struct `HoldingLimits`.
        loans: The limits of each loan, the most senior loan first.
        has_vote: Whether the holders can vote. They can in contracts of release 0.4.0 or later.
        margin_seconds: How long going live postpones the delivery date.
    """

    sale: OfferingTerms
    spec: ClusterSpec
    charter: Any
    limits: Any
    excluded_countries: Sequence[int]
    loans: Sequence[LoanLimits]
    now: int
    assurance: Assurance
    promises: Sequence[Term]
    has_vote: bool = False
    margin_seconds: int = 0
    pays_available_only: bool = False
    forecast: Forecast | None = None
    subscribed_shares: int = 0
    is_token_issue: bool = False

    @property
    def funding_terms(self) -> FundingTerms:
        sale = self.sale
        min_shares = max(sale.soft_cap_shares, self.subscribed_shares)
        is_sold = self.now >= sale.closes_at and self.subscribed_shares >= sale.soft_cap_shares
        max_shares = self.subscribed_shares if is_sold else sale.hard_cap_shares
        return FundingTerms(
            spec=self.spec,
            size=SaleSize(sale.price_usd6, min_shares, max_shares),
            loans=self.loans,
            test_epochs=self.charter.testEpochs,
            caps=CostCaps(
                self.charter.maxTariffUsd6PerKwh, self.charter.maxContractedRateUsd6PerGpuHour
            ),
            is_token_issue=self.is_token_issue,
        )

    @property
    def outlook(self) -> Outlook:
        return offered_outlook(self.funding_terms, self.forecast)

    @property
    def outlook_term(self) -> Term:
        if self.forecast is None:
            return Term("Outlook", "The issuer has published no forecast of the income.")
        return Term("Outlook", " ".join(map(str.strip, self.outlook.describe())))

    @property
    def locked_until(self) -> dict[str, int]:
        """Map each investor class that is still locked up to the Unix time when its lock-up ends.
        The charter and the share's current limits each have a date, and the earlier one applies."""
        ends = (min(days) * DAY_SECONDS for days in self._lock_days())
        return {name: end for name, end in zip(_CLASSES, ends, strict=True) if end > self.now}

    def own_lock_up(self, attestation: Attestation) -> str:
        end = self.locked_until.get(_CLASSES[attestation.investor_class - 1])
        lock = (
            f"you cannot sell before {utc(end)}" if end else "you have no lock-up after the start"
        )
        return f"As {describe_class(attestation)}, {lock}."

    def terms(self) -> list[Term]:
        lock_ups = " ".join(self._lock_ups()) or "None."
        digest = self.sale.prospectus
        terms = [
            *self._sale(),
            self.outlook_term,
            Term("GPUs", str(self.assurance)),
            Term("Lock-up", f"{lock_ups} {_NO_EXTENSION}"),
            Term("Holding limits", " ".join(self._holding_limits())),
            Term("Loans", " ".join(self._loans()) or "None, and none can be added."),
            *self._costs(),
        ]
        if self.has_vote:
            terms.append(Term("Votes", _VOTES))
        terms += [
            Term(
                "Legal orders",
                "The transfer agent can freeze shares for a limited time. Together with the"
                " trustee, it can keep them frozen or move them.",
            ),
            Term("Prospectus", f"SHA-256 {digest.hex()}" if any(digest) else "None."),
        ]
        for name, content in self.forecast.documents.items() if self.forecast else ():
            title = name.removesuffix(".toml").capitalize()
            terms.append(Term(title, f"SHA-256 {sha256(content).hexdigest()}"))
        return [*terms, *self.promises]

    def _sale(self) -> Iterator[Term]:
        sale = self.sale
        yield Term(
            "Price",
            f"{price(sale.price_usd6)} per share. The offering sells up to"
            f" {counted(sale.hard_cap_shares, 'share')}, for"
            f" {price(sale.hard_cap_shares * sale.price_usd6)}. The hardware costs"
            f" {price(self.spec.price_paid_usd6)}.",
        )
        if self.is_token_issue:
            yield Term("Token issue", FOR_THE_OWNER)
        yield Term(
            "Closing",
            f"{utc(sale.closes_at)}. If the offering sells fewer than"
            f" {counted(sale.soft_cap_shares, 'share')}, everybody gets their money back. You can"
            f" withdraw until {utc(sale.closes_at - WITHDRAWAL_NOTICE_SECONDS)}.",
        )
        if sale.on_order_bps:
            on_order = (
                f"{percent(sale.on_order_bps, BPS)} of your money leaves the escrow when the shares"
                " are sold, before any GPU runs. It can be lost if the supplier fails. The rest is"
                " paid"
            )
        else:
            on_order = "No advance is paid. The supplier is paid"
        yield Term(
            "Escrow",
            f"{on_order} as GPUs pass a test of {counted(self.charter.testEpochs, 'hour')}. The"
            f" supplier’s address is {sale.payee}.",
        )
        delivery = (
            f"If the cluster is not live by {utc(sale.deliver_by)}, the offering fails. Money that"
            " is still in escrow then is refunded."
        )
        if days := self.margin_seconds // DAY_SECONDS:
            delivery += f" Going live moves that date by {counted(days, 'day')}, for disputes."
            if self.charter.testEpochs > _WEEK_EPOCHS:
                delivery += " A test of over a week can need more, so the GPUs should work earlier."
        yield Term("Delivery", delivery)

    def _lock_days(self) -> list[tuple[int, int]]:
        return list(
            zip(self.charter.limits.lockedUntilDay, self.limits.lockedUntilDay, strict=True)
        )

    def _lock_ups(self) -> Iterator[str]:
        waiting = [
            name
            for name, (agreed, in_force) in zip(_CLASSES, self._lock_days(), strict=True)
            if in_force > max(agreed, self.now // DAY_SECONDS)
        ]
        if waiting:
            some = f"{' and '.join(waiting).capitalize()} investors cannot"
            who = "Nobody can" if len(waiting) == len(_CLASSES) else some
            event = "all GPUs are accepted, or the delivery date has passed"
            until = event if self.has_vote else "the cluster is live"
            yield f"{who} sell or transfer shares until {until}."
        for name, end in self.locked_until.items():
            yield f"{name.capitalize()} investors cannot sell or transfer before {utc(end)}."

    def _holding_limits(self) -> Iterator[str]:
        limits = self.limits
        yield "Only investors whom a KYC provider has admitted can hold shares."
        if limits.minHolding:
            yield f"Each must hold at least {shares(limits.minHolding)}."
        if limits.maxHolding:
            yield f"Each may hold at most {shares(limits.maxHolding)}."
        if limits.maxHolders:
            yield f"There can be at most {counted(limits.maxHolders, 'investor')}."
        if self.excluded_countries:
            countries = country_names(self.excluded_countries)
            yield f"Investors from these countries are excluded: {countries}."

    def _loans(self) -> Iterator[str]:
        for rank, loan in enumerate(self.loans, start=1):
            purpose = f", kept to refinance loan {rank - 1}" if loan.is_spare else ""
            yield f"Loan {rank}{purpose}: {loan}."
        if self.loans:
            yield "Lenders are paid before holders, from income and from a sale of the hardware."

    def _costs(self) -> Iterator[Term]:
        spec = self.spec
        charter = self.charter
        tariff = spec.tariff_usd6_per_kwh
        rate = spec.contracted_rate_usd6_per_gpu_hour
        hour = "per available GPU-hour" if self.pays_available_only else "per GPU-hour"
        if self.has_vote:
            beyond = "Anything higher needs the holders’ vote"
        else:
            beyond = "Sponsor and trustee together can go beyond that"
        max_tariff = max(tariff, charter.maxTariffUsd6PerKwh)
        max_rate = max(rate, charter.maxContractedRateUsd6PerGpuHour)
        if max_tariff > tariff or max_rate > rate:
            rise = f"can raise it to {price(max_tariff)} per kWh and {price(max_rate)} per GPU-hour"
        else:
            rise = "cannot raise it"
        yield Term(
            "Running cost",
            f"The operator is paid first: {price(tariff)} per kWh and"
            f" {price(rate)} {hour}. The trustee alone {rise}. {beyond}."
            " Each rise needs seven days’ notice.",
        )
        if spec.reserve_share_bps and spec.reserve_target_usd6:
            yield Term(
                "Reserve",
                f"{percent(spec.reserve_share_bps, BPS)} of the income after running cost and loans"
                f" is kept to replace GPUs, up to {price(spec.reserve_target_usd6)}.",
            )


def describe_class(attestation: Attestation) -> str:
    """Name an investor's class, such as "a retail investor"."""
    name = _CLASSES[attestation.investor_class - 1]
    return f"{'an' if name == 'institutional' else 'a'} {name} investor"
