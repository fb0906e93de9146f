"""Reads a Vehicle's pending calls, and whose consent each of them still needs."""

import asyncio
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.abi import contract_abi
from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ContractReverted, UndecodableAnswer
from rackstream.domain.formatting import LAST_DATE
from rackstream.domain.types import Address
from rackstream.finance.offerings.contract import Consent, Office, Vehicle, first_block
from rackstream.finance.offerings.reader.call_limits import read_limit
from rackstream.finance.offerings.reader.outdated_requests import OutdatedRequest, find_outdated
from rackstream.own.clusters.governance import CallKind, Governance, governance_of

MAX_PROPOSED: Final = 50
"""The reader returns this many of the newest pending calls. It also returns any older call that the
trustee or the holders agreed to."""

_PARALLEL_CALLS: Final = 8
_MISSING: Final = "Vehicle_ConsentMissing"

WITHOUT_HOLDERS: Final = frozenset({CallKind.OTHER, CallKind.DISMISS_OPERATOR})
"""The kinds of calls that holders need not approve. For release 0.4.0, see `_NEED_HOLDERS`."""
_NEED_HOLDERS: Final = frozenset(
    {
        CallKind.APPOINT_OPERATOR,
        CallKind.CHANGE_DEAL,
        CallKind.WIND_UP,
        CallKind.REFINANCE,
        CallKind.DECLARE_RELATED,
    }
)
_HOLDERS_ALONE: Final = frozenset(
    {
        CallKind.REPLACE_SPONSOR,
        CallKind.DISMISS_OPERATOR,
        CallKind.APPOINT_OPERATOR,
        CallKind.REPLACE_TRANSFER_AGENT,
        CallKind.CANCEL_TRANSFERS,
    }
)


@dataclass(frozen=True, slots=True)
class PendingCall:
    """A proposed call from the Vehicle to `target`, with the parties' unexpired answers.

    `waits_for` lists the parties that have not agreed. From the Unix time `ready_at`, anybody can
    execute the call, even if those parties stay silent. `ready_at` is None while a party objects
    or a required consent is missing. `keeps_promises` is true since contract release 0.5.0. From
    that release on, the sponsor is the only party whose silence does not block a call. `kind` is
    None before release 0.4.0. `outdated` is set if the call would undo a later repair. From
    the Unix time `limit`, the call fails even with all consents.
    """

    id: bytes
    target: Address
    data: bytes
    consents: Mapping[Office, Consent]
    waits_for: tuple[Office, ...]
    ready_at: int | None
    kind: CallKind | None = None
    keeps_promises: bool = False
    outdated: OutdatedRequest | None = None
    limit: int = LAST_DATE

    @property
    def lapses_at(self) -> int:
        """The Unix time at which its first consent expires, or it comes too late."""
        consents = (answer.lapses_at for answer in self.consents.values() if answer.agreed)
        return min([self.limit, *consents])

    def is_agreed_by(self, office: Office) -> bool:
        return office in self.consents and self.consents[office].agreed

    @property
    def is_proposed_sale(self) -> bool:
        """Whether this is a sale that proceeds unless the holders object."""
        is_agreed = not self.keeps_promises and any(said.agreed for said in self.consents.values())
        return self.kind is CallKind.WIND_UP and is_agreed and Office.HOLDERS not in self.consents


def new_payee_of(data: bytes) -> Address | None:
    """Decode the new payee from a call of `Offering.changePayee`. Return None for other calls."""
    try:
        arguments = contract_abi("Offering").functions["changePayee"].decode_arguments(data)
    except UndecodableAnswer:
        return None
    return None if arguments is None else Address(arguments[1])


def pending_payee(calls: Iterable[PendingCall]) -> Address | None:
    """Return the account that is about to replace an offering's supplier, or None.

    A change of supplier counts if sponsor and trustee have agreed, or if only its notice period
    remains. Since contract release 0.5.0, the result is always None, because a pending change no
    longer holds up payments to the supplier.
    """
    for call in calls:
        if call.keeps_promises:
            continue
        agreed = {office for office, consent in call.consents.items() if consent.agreed}
        is_agreed = call.ready_at is not None or {Office.SPONSOR, Office.TRUSTEE} <= agreed
        if is_agreed and (payee := new_payee_of(call.data)) is not None:
            return payee
    return None


class PendingCallReader:
    """Finds the pending calls of Vehicles from their events, since no contract view lists them."""

    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        self._start = first_block(platform)
        self._events: dict[Address, FollowedEvents] = {}

    async def read(self, vehicle: Vehicle, block: int) -> list[PendingCall]:
        """List the pending calls, oldest first. Omits expired consents and obsolete calls."""
        events = self._events_of(vehicle)
        first_answers: dict[bytes, DecodedEvent] = {}
        open_calls: dict[bytes, tuple[Address, bytes]] = {}
        accepted: set[tuple[bytes, int]] = set()
        for event in await events.until(block):
            fields = event.fields
            call_id = fields["callId"]
            if event.name == "CallMade":
                open_calls.pop(call_id, None)
                continue
            open_calls[call_id] = Address(fields["target"]), fields["data"]
            first_answers.setdefault(call_id, event)
            office = fields["office"]
            if office in (Office.TRUSTEE, Office.HOLDERS):
                if fields["agreed"]:
                    accepted.add((call_id, office))
                else:
                    accepted.discard((call_id, office))
        if not open_calls:
            return []
        newest = list(open_calls)[-MAX_PROPOSED:]
        wanted = set(newest) | {call_id for call_id, _ in accepted}
        governance = await governance_of(vehicle, block=block)
        agents = await governance.covenants.lender_agents(block=block) if governance else None
        if agents is None:
            lead_agent, _ = await vehicle.lead_agent(block=block)
            has_agent = bool(lead_agent)
        else:
            has_agent = bool(agents)

        async def read_call(call_id: bytes) -> PendingCall:
            target, data = open_calls[call_id]
            call = await self._read_call(
                vehicle,
                governance,
                call_id,
                target=target,
                data=data,
                has_agent=has_agent,
                keeps_promises=agents is not None,
                block=block,
            )
            if not call.consents or target != self._platform.registry.address:
                return call
            requested_at = await events.time_of(first_answers[call_id])
            return replace(
                call, outdated=await find_outdated(self._platform, data, requested_at, block)
            )

        call_ids = [call_id for call_id in open_calls if call_id in wanted]
        found = await map_concurrently(read_call, call_ids, _PARALLEL_CALLS)
        return [call for call in found if call.consents and call.limit]

    async def made_outdated(self, vehicle: Vehicle, block: int) -> OutdatedRequest | None:
        """Return the executed request that has undone a repair, until another change follows."""
        events = self._events_of(vehicle)
        first_answers: dict[bytes, DecodedEvent] = {}
        made = None
        for event in await events.until(block):
            call_id = event.fields["callId"]
            if event.name == "CallMade":
                made = first_answers.get(call_id, made)
            elif event.fields["target"] == self._platform.registry.address:
                first_answers.setdefault(call_id, event)
        if made is None:
            return None
        data = made.fields["data"]
        requested_at = await events.time_of(made)
        return await find_outdated(self._platform, data, requested_at, block, is_made=True)

    def _events_of(self, vehicle: Vehicle) -> FollowedEvents:
        names = ["ConsentChanged", "CallMade"]
        return self._events.setdefault(vehicle.address, FollowedEvents(vehicle, names, self._start))

    async def _read_call(
        self,
        vehicle: Vehicle,
        governance: Governance | None,
        call_id: bytes,
        target: Address,
        data: bytes,
        has_agent: bool,
        keeps_promises: bool,
        block: int,
    ) -> PendingCall:
        offices = [office for office in Office if governance or office is not Office.HOLDERS]
        answers = await asyncio.gather(
            *(vehicle.consent_of(target, data, office, block=block) for office in offices)
        )
        consents = {
            office: consent
            for office, consent in zip(offices, answers, strict=True)
            if consent.given_at
        }
        kind = await governance.covenants.kind_of(target, data, block=block) if governance else None
        agreed = {office for office, consent in consents.items() if consent.agreed}
        needed = _needed_offices(kind, has_agent=has_agent, keeps_promises=keeps_promises)
        waits_for = [office for office in needed if office not in agreed]
        try:
            ready_at = await vehicle.read("readyAt", target, data, block=block)
        except ContractReverted as refusal:
            if refusal.name != _MISSING:
                raise
            ready_at = None
            office_number = int(str(refusal.arguments["office"]))
            blocking = Office(office_number)
            if blocking not in waits_for:
                waits_for.append(blocking)
        holders_suffice = kind in _HOLDERS_ALONE and Office.HOLDERS in agreed
        if ready_at is not None and holders_suffice:
            waits_for = []
        return PendingCall(
            id=call_id,
            target=target,
            data=data,
            consents=consents,
            waits_for=tuple(waits_for),
            ready_at=ready_at,
            kind=kind,
            keeps_promises=keeps_promises,
            limit=await read_limit(self._platform, data, block) if consents else LAST_DATE,
        )


def _needed_offices(
    kind: CallKind | None, *, has_agent: bool, keeps_promises: bool
) -> list[Office]:
    """List the parties, besides the sponsor, whose consent this kind of call needs."""
    if keeps_promises:
        needs_agent = kind is CallKind.CHANGE_DEAL
        needs_holders = kind not in WITHOUT_HOLDERS
    else:
        needs_agent = kind is not CallKind.REFINANCE
        needs_holders = kind in _NEED_HOLDERS
    is_needed = {
        Office.TRUSTEE: kind is not CallKind.CANCEL_TRANSFERS,
        Office.LEAD_AGENT: has_agent and needs_agent,
        Office.HOLDERS: needs_holders,
    }
    return [office for office in is_needed if is_needed[office]]
