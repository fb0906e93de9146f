"""Describes the contract calls that need the consent of a cluster's parties.

A call is recognised by its function, whatever its target. This is safe because the Vehicle calls
each function only on the contract that defines it. Strings from the chain are untrusted and
returned unescaped.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from itertools import pairwise
from typing import Any, Final

from rackstream.base.countries import country_names
from rackstream.chain.abi import contract_abi
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.views import cluster_spec
from rackstream.domain.errors import UndecodableAnswer
from rackstream.domain.formatting import (
    at_least,
    counted,
    dollars,
    percent,
    region_name,
    share_count,
    utc,
)
from rackstream.domain.revenue.debt_service import PERIOD_SECONDS, DebtService
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import BPS, DAY_SECONDS, EPOCH_SECONDS, Address
from rackstream.finance.offerings.contract import Office
from rackstream.finance.offerings.reader.outdated_requests import UNDOES_REPAIR
from rackstream.finance.offerings.reader.pending_calls import PendingCall
from rackstream.kit.web import filters

_POWERS: Final = {65: "operator", 67: "transfer agent"}
"""The roles that a cluster's issuer appoints, by their numbers in Powers.sol."""

BLOCKING_MAX_HOLDING: Final = 1
"""A `maxHolding` that blocks a loan: nobody can receive vault shares, so nobody can deposit."""

_LOAN_PAYEE: Final = "The money goes to"
_AGENT = "The lenders’ agent is"
_LARGEST = "the largest lender"

_PROCEEDS: Final = ("the sale", "the insurance money", "the proceeds")


OFFICES: Final = {
    Office.SPONSOR: "the sponsor",
    Office.TRUSTEE: "the holders’ trustee",
    Office.LEAD_AGENT: "the lenders’ agent",
    Office.HOLDERS: "the holders",
}

_OFFICE_NAMES: Final = {
    Office.SPONSOR: "the sponsor",
    Office.TRUSTEE: "the trustee",
    Office.LEAD_AGENT: "the lenders' lead agent",
    Office.HOLDERS: "the holders",
}
"""The parties' names in command output. The investors' pages use `OFFICES` instead."""


@dataclass(frozen=True, slots=True)
class DescribedCall:
    """A Vehicle's call in plain words: a title, and (name, value) pairs for its terms."""

    title: str
    details: tuple[tuple[str, str], ...] = ()


def describe_call(
    data: bytes, target: str = "", debts: Mapping[Address, int] | None = None
) -> DescribedCall:
    """Describe a call that a Vehicle can make. Unknown calldata is shown undecoded.

    `debts` maps each loan of the cluster to its debt in 10⁻⁶ dollars, the most senior loan first.
    If `target` is one of these loans, the description includes that loan's rank.
    """
    found = _describe(data)
    if debts and (title := _loan_limits_title(data, list(debts))) is not None:
        return replace(found, title=title)
    if not debts or target not in debts:
        return found
    if (payee := dict(found.details).get(_LOAN_PAYEE, "")) in debts:
        rank = list(debts).index(Address(payee)) + 1
        found = replace(found, title=f"Refinance loan {rank}. {found.title}")
    place = _rank(target, debts, (_AGENT, _LARGEST) not in found.details)
    return replace(found, details=(("Rank", place), *found.details))


def describe_pending(call: PendingCall, debts: Mapping[Address, int]) -> DescribedCall:
    found = describe_call(call.data, call.target, debts)
    if call.outdated is None:
        return found
    return replace(found, details=(("Warning", UNDOES_REPAIR.text), *found.details))


def _loan_limits_title(data: bytes, loans: Sequence[Address]) -> str | None:
    """Return a title if the call changes who may hold a loan's vault shares, else None."""
    functions = contract_abi("IdentityRegistry").functions
    try:
        found = functions["scheduleLimits"].decode_arguments(data)
        countries = functions["scheduleCountries"].decode_arguments(data)
    except UndecodableAnswer:
        return None
    if countries is not None and countries[0] in loans:
        verb = "Exclude" if countries[2] else "Admit"
        return f"{verb} lenders of these countries in loan {loans.index(countries[0]) + 1}"
    if found is None or found[0] not in loans:
        return None
    rank = loans.index(found[0]) + 1
    _, max_holding, *_ = found[1]
    if max_holding == BLOCKING_MAX_HOLDING:
        return f"Block deposits to loan {rank}, and transfers of its vault shares"
    return f"Change who may lend to loan {rank} and hold its vault shares"


def _rank(facility: str, debts: Mapping[Address, int], names_agent: bool) -> str:
    """Describe a loan's rank among the cluster's other loans."""
    rank = list(debts).index(Address(facility)) + 1
    owed = [(number, debt) for number, debt in enumerate(debts.values(), start=1) if debt]
    later = [
        f"loan {number}, which is owed {at_least(debt)}" for number, debt in owed if number > rank
    ]
    text = f"loan {rank} of {len(debts)}"
    if later:
        text += f", repaid before {' and '.join(later)}"
        if names_agent and owed[0][0] > rank:
            text += ". Its agent becomes the lenders’ lead agent"
    return text


def _describe(data: bytes) -> DescribedCall:
    for (contract, name), describe in _WORDS.items():
        try:
            arguments = contract_abi(contract).functions[name].decode_arguments(data)
        except UndecodableAnswer:
            break
        if arguments is not None:
            return describe(*arguments) or _quote(data)
    return _quote(data)


def _quote(data: bytes) -> DescribedCall:
    return DescribedCall("A call that cannot be decoded", (("Data", to_hex(data)),))


def _wind_up(payer: str, price_usd6: int, kind: int, document: bytes) -> DescribedCall:
    return DescribedCall(
        f"Wind up the cluster with {_PROCEEDS[min(kind, 2)]} of {dollars(price_usd6)}",
        (
            ("Paid by", payer),
            ("Goes to", "lenders first, then what the operator is short of, then the holders"),
            ("document's hash or name", to_hex(document)),
        ),
    )


def _change_sponsor(sponsor: str) -> DescribedCall:
    return DescribedCall(f"Name {sponsor} as sponsor")


def _change_payee(_: int, payee: str) -> DescribedCall:
    return DescribedCall(f"Pay the subscribers’ money for the hardware to {payee}")


def _postpone(_: int, deliver_by: int) -> DescribedCall:
    return DescribedCall(f"Postpone the delivery of the hardware to {utc(deliver_by)}")


def proposed_service(terms: Sequence[Any], table: Sequence[int]) -> DebtService | None:
    """Return the schedule of a call that opens a loan; None if the facility would refuse it."""
    principal, rate, lend_until, *_ = terms
    points = (BPS, *table)
    if not table or table[-1] or any(after > before for before, after in pairwise(points)):
        return None
    return DebtService(principal, rate, lend_until, tuple(table))


def _open_loan(terms: Sequence[Any], table: Sequence[int]) -> DescribedCall | None:
    principal, rate, lend_until, grace, payee, agent = terms
    service = proposed_service(terms, table)
    if service is None:
        return None
    amounts = [part.amount_usd6 for part in service.instalments()]
    return DescribedCall(
        f"Borrow up to {dollars(principal)} at {percent(rate, BPS)} a year",
        (
            ("Repaid in", f"{len(table)} periods of 30 days"),
            ("Largest payment", largest_payment(service)),
            (
                "If all is lent",
                f"{dollars(amounts[0])} fall due in the first period, {dollars(amounts[-1])} in the"
                f" last, {dollars(sum(amounts))} in all",
            ),
            ("Lenders can lend until", utc(lend_until)),
            ("In default after", counted(grace // DAY_SECONDS, "day")),
            (_LOAN_PAYEE, payee),
            (_AGENT, _LARGEST if agent == ZERO_ADDRESS else agent),
        ),
    )


def largest_payment(service: DebtService) -> str:
    """Describe a loan's largest instalment: its amount, period and due date."""
    largest = service.largest()
    period = (largest.due_at - service.starts_at) // PERIOD_SECONDS
    return f"{dollars(largest.amount_usd6)} in period {period}, due by {utc(largest.due_at)}"


def _schedule_spec(_: int, from_epoch: int, values: Sequence[Any]) -> DescribedCall:
    spec = cluster_spec(values)
    return DescribedCall(
        f"Change the cluster’s specification from {utc(from_epoch * EPOCH_SECONDS)} on",
        (
            ("GPUs", f"{spec.gpu_count} × {spec.gpu_model}"),
            ("Location", region_name(spec.region)),
            ("Maximum power", f"{spec.gpu_max_power_watts} W per GPU"),
            ("Energy price", f"{dollars(spec.tariff_usd6_per_kwh, decimals=6)} per kWh"),
            (
                "Other running cost",
                f"{dollars(spec.contracted_rate_usd6_per_gpu_hour, decimals=6)} per GPU-hour",
            ),
            ("To the reserve", percent(spec.reserve_share_bps, BPS)),
            ("Maximum reserve", dollars(spec.reserve_target_usd6)),
            ("Price paid", dollars(spec.price_paid_usd6)),
            ("Merkle root of the GPUs", to_hex(spec.gpu_set_root)),
            ("Merkle root of the documents", to_hex(spec.documents_root)),
        ),
    )


def _schedule_limits(_: str, limits: Sequence[Any]) -> DescribedCall:
    min_holding, max_holding, holders, locked_until, excludes = limits
    days = sorted({day for day in locked_until if day})
    min_text = share_count(min_holding) if min_holding else "no limit"
    max_text = share_count(max_holding) if max_holding else "no limit"
    max_holders = f"{holders:,}" if holders else "no limit"
    lock_ends = ", ".join(utc(day * DAY_SECONDS) for day in days)
    countries = "some are excluded" if excludes else "all are admitted"
    return DescribedCall(
        "Change who may hold the shares",
        (
            ("Minimum holding", min_text),
            ("Maximum holding", max_text),
            ("Maximum investors", max_holders),
            ("Locked until", lock_ends or "not locked"),
            ("Countries", countries),
        ),
    )


def _schedule_countries(_: str, countries: Sequence[int], excluded: bool) -> DescribedCall:
    verb = "Exclude investors of" if excluded else "Admit investors of"
    return DescribedCall(f"{verb} these countries", (("Countries", country_names(countries)),))


def _withdraw_rules(_: str) -> DescribedCall:
    return DescribedCall("Withdraw the changes of the holding rules that wait for their notice")


def _grant_role(role: int, account: str, _: int) -> DescribedCall:
    return DescribedCall(f"Appoint {account} as {_office(role)}")


def _revoke_role(role: int, account: str) -> DescribedCall:
    return DescribedCall(f"Dismiss {account} as {_office(role)}")


def _office(role: int) -> str:
    return _POWERS.get(role >> 32, f"holder of role {role}")


def _declare(_: int, account: str, from_epoch: int, document: bytes) -> DescribedCall:
    since = utc(from_epoch * EPOCH_SECONDS)
    return DescribedCall(
        f"Declare that {account} is related to the cluster since {since}",
        (("document's hash or name", to_hex(document)),),
    )


def _replace_agent(previous: str, agent: str) -> DescribedCall:
    details = () if previous == ZERO_ADDRESS else (("In place of", previous),)
    return DescribedCall(f"Make {agent} the transfer agent", details)


def _cancel_transfers(_: int, last_order_id: int) -> DescribedCall:
    return DescribedCall(f"Cancel the open forced transfers up to order {last_order_id}")


def _draw_reserve(_: int, amount_usd6: int, payee: str, document: bytes) -> DescribedCall:
    return DescribedCall(
        f"Pay {dollars(amount_usd6)} from the reserve to {payee}",
        (("document's hash or name", to_hex(document)),),
    )


_WORDS: Final[Mapping[tuple[str, str], Callable[..., DescribedCall | None]]] = {
    ("Vehicle", "windUp"): _wind_up,
    ("Vehicle", "changeSponsor"): _change_sponsor,
    ("Vehicle", "replaceTransferAgent"): _replace_agent,
    ("Enforcement", "cancelTransfers"): _cancel_transfers,
    ("Waterfall", "drawReserve"): _draw_reserve,
    ("Offering", "changePayee"): _change_payee,
    ("Offering", "postpone"): _postpone,
    ("Facility", "open"): _open_loan,
    ("ClusterRegistry", "scheduleSpec"): _schedule_spec,
    ("IdentityRegistry", "scheduleLimits"): _schedule_limits,
    ("IdentityRegistry", "scheduleCountries"): _schedule_countries,
    ("IdentityRegistry", "withdrawRules"): _withdraw_rules,
    ("Authority", "grantRole"): _grant_role,
    ("Authority", "revokeRole"): _revoke_role,
    ("RelatedParties", "declare"): _declare,
}


def describe_state(call: PendingCall, cluster_id: int, now: int) -> str:
    """Describe what a pending call is waiting for, such as "waits for the trustee"."""
    offices = " and ".join(_OFFICE_NAMES[office] for office in call.waits_for)
    if call.ready_at is None:
        return f"waits for {offices}"
    if call.ready_at > now and offices:
        return f"waits for {offices}, or without an answer until {utc(call.ready_at)}"
    if call.ready_at > now:
        return f"waits until {utc(call.ready_at)}, when its notice ends"
    command = f"rackstream consent execute {cluster_id} {short_id(call.id)}"
    return f"can be done now by anybody, with `{command}`"


def describe_answers(call: PendingCall) -> list[str]:
    """Return a line of text for each party that has agreed or objected to the call."""
    return [
        f"{_OFFICE_NAMES[office]} {'agreed' if consent.agreed else 'objected'}"
        f" on {utc(consent.given_at)}; that counts until {utc(min(consent.lapses_at, call.limit))}"
        for office, consent in call.consents.items()
    ]


def short_id(call_id: bytes) -> str:
    """Abbreviate a call's id to the eight hex digits that commands show."""
    return to_hex(call_id[:4])


@dataclass(frozen=True)
class CallPage:
    """Describes a pending call for a web page: its terms, its consents, and what is missing."""

    call: PendingCall
    now: int
    debts_usd6: Mapping[Address, int]

    @property
    def words(self) -> DescribedCall:
        return describe_pending(self.call, self.debts_usd6)

    @property
    def waits(self) -> str:
        """Say whose consent or which date the call still waits for."""
        ready_at = self.call.ready_at
        waits_for = self.call.waits_for
        answered = self.call.consents
        is_sponsor_silent = Office.SPONSOR not in answered and Office.HOLDERS not in answered
        if Office.SPONSOR in waits_for:
            return "The sponsor objects."
        others = f"Waits for {' and '.join(OFFICES[office] for office in waits_for)}"
        if ready_at is None:
            if is_sponsor_silent:
                return f"{others}. The sponsor has not answered either."
            return f"{others}."
        if ready_at <= self.now:
            return "Anybody can have it done now."
        if waits_for:
            return f"{others}, or without an answer until {filters.deadline(ready_at)}."
        notice = f"Its notice runs until {filters.deadline(ready_at)}."
        return f"{notice} It is shorter if the sponsor agrees." if is_sponsor_silent else notice

    @property
    def consents(self) -> str:
        """List the parties that agreed or objected, with the time of each answer."""
        sentences = []
        for office, consent in self.call.consents.items():
            name = OFFICES[office].capitalize()
            moment = filters.moment(consent.given_at, self.now)
            if consent.agreed:
                sentences.append(f"{name} agreed {moment}")
            else:
                lapses = filters.deadline(min(consent.lapses_at, self.call.limit))
                sentences.append(f"{name} objected {moment}; that lapses on {lapses}")
        return ". ".join(sentences)
