"""Calls that need the consent of a cluster's offices: sponsor, trustee, lenders' lead agent.

The contract identifies a call by a hash; users name it by the hash's first digits.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any, Final

from ape import chain
from ape.api import AccountAPI
from ape.contracts import ContractInstance
from ape.exceptions import ContractLogicError

from rackstream.chain import roles
from rackstream.chain.abi import contract_abi
from rackstream.deployment.network import query_chain
from rackstream.deployment.record import Record
from rackstream.deployment.role_holders import holders_by_role
from rackstream.deployment.system import System
from rackstream.domain.signing.codec import to_hex
from rackstream.errors import DeploymentError, NotFound, UndecodableAnswer
from rackstream.features.loans.messages.calls import BLOCKING_MAX_HOLDING, describe_call
from rackstream.features.offerings import contract as offering_contract
from rackstream.features.offerings.contract import Office
from rackstream.features.offerings.reader.pending_calls import (
    PendingCall,
    PendingCallReader,
    new_payee_of,
    pending_payee,
)
from rackstream.formatting import exact_dollars, utc
from rackstream.operations.income import approve
from rackstream.operations.lending.loans import debts_of, facilities_of
from rackstream.types import Address

_ID_DIGITS: Final = 8

_NAMES: Final = {
    Office.SPONSOR: "the sponsor",
    Office.TRUSTEE: "the trustee",
    Office.LEAD_AGENT: "the lenders' lead agent",
}


class NotReady(DeploymentError):
    """A call waits for a consent, for the end of its notice, or for the buyer's money."""


@dataclass(frozen=True)
class VehicleCall:
    """Calldata that a Vehicle is to send to `target`."""

    target: str
    data: bytes

    def describe(self, record: Record, vehicle: ContractInstance) -> Iterator[str]:
        """What the call does, then its terms."""
        found = describe_call(self.data, self.target, debts_of(vehicle))
        yield found.title
        yield from (f"  {name}: {value}" for name, value in found.details)
        granted = _arguments("Authority", "grantRole", self.data)
        if granted is not None:
            role, account = granted[:2]
            others = [one for one in holders_by_role(record).get(role, []) if one != account]
            if others:
                yield f"  In addition to: {', '.join(others)}"


def _arguments(contract: str, function: str, data: bytes) -> tuple[Any, ...] | None:
    """None if the data does not call this function, or cannot be decoded."""
    try:
        return contract_abi(contract).functions[function].decode_arguments(data)
    except UndecodableAnswer:
        return None


def new_sponsor(vehicle: ContractInstance, account: str) -> VehicleCall:
    return VehicleCall(str(vehicle.address), vehicle.changeSponsor.encode_input(account))


def new_payee(offering: ContractInstance, cluster_id: int, account: str) -> VehicleCall:
    """Somebody else is paid for the hardware."""
    return VehicleCall(
        str(offering.address), offering.changePayee.encode_input(cluster_id, account)
    )


def loan_blocks(system: System, vehicle: ContractInstance, call: VehicleCall) -> list[VehicleCall]:
    """If `call` names a new payee: a call for each open loan that would still pay somebody else.

    A loan's payee cannot change, so these calls block its deposits. Loans that are blocked, or will
    be after a notice, are left out: another call would restart the notice.
    """
    payee, identity = new_payee_of(bytes(call.data)), system.identity
    if payee is None:
        return []
    blocks = []
    for facility in facilities_of(vehicle):
        loan = facility.loan()
        if int(loan.startsAt) <= int(chain.pending_timestamp) or loan.terms.payee == payee:
            continue
        limits = identity.limitsOf(facility), identity.scheduledLimits(facility)[0]
        if all(one[1] != BLOCKING_MAX_HOLDING for one in limits):
            blocks.append(_loan_limit(system, facility, BLOCKING_MAX_HOLDING))
    return blocks


def loan_unblock(system: System, facility: ContractInstance) -> VehicleCall:
    """A blocked loan takes deposits again, and its vault shares can be transferred."""
    return _loan_limit(system, facility, 0)


def _loan_limit(system: System, facility: ContractInstance, max_holding: int) -> VehicleCall:
    identity = system.identity
    _, _, *others = identity.limitsOf(facility)
    data = identity.scheduleLimits.encode_input(facility, (0, max_holding, *others))
    return VehicleCall(str(identity.address), data)


def require_no_payee_change(record: Record, vehicle: ContractInstance) -> None:
    """Raise NotReady while the offering's payee is being replaced."""
    if (payee := pending_payee(pending(record, vehicle))) is not None:
        raise NotReady(
            f"the payee is being replaced by {payee}, and this would pay the old one. Wait until"
            " the change is made, or pay the old payee with --pay-old-payee",
            value=payee,
        )


def later_delivery(offering: ContractInstance, cluster_id: int, deliver_by: int) -> VehicleCall:
    """The cluster may go live later."""
    return VehicleCall(
        str(offering.address), offering.postpone.encode_input(cluster_id, deliver_by)
    )


def appointment(system: System, power: int, cluster_id: int, account: str) -> VehicleCall:
    """One more operator or transfer agent."""
    authority = system.authority
    data = authority.grantRole.encode_input(roles.over(power, cluster_id), account, 0)
    return VehicleCall(str(authority.address), data)


def dismissal(system: System, power: int, cluster_id: int, account: str) -> VehicleCall:
    """An operator or transfer agent loses the office. Raises NotFound if it has not."""
    authority, role = system.authority, roles.over(power, cluster_id)
    if not authority.hasRole(role, account)[0]:
        raise NotFound(f"{account} is not {roles.name_of(role)}", value=account)
    return VehicleCall(str(authority.address), authority.revokeRole.encode_input(role, account))


def pending(record: Record, vehicle: ContractInstance) -> list[PendingCall]:
    """The calls that an office has spoken about and nobody has made, oldest first."""
    block = int(chain.blocks.height)
    return query_chain(
        record.chain_id,
        lambda client: PendingCallReader(record.deployment).read(
            offering_contract.Vehicle(client, Address(str(vehicle.address))), block
        ),
    )


def find(record: Record, vehicle: ContractInstance, beginning: str) -> PendingCall:
    """The pending call whose id begins like this. Raises NotFound."""
    found = [one for one in pending(record, vehicle) if to_hex(one.id).startswith(beginning)]
    if len(found) != 1:
        raise NotFound(
            f"{len(found)} pending calls have an id that begins with {beginning}:"
            " `rackstream run consent` without a call lists them",
            value=beginning,
        )
    return found[0]


def short_id(call: PendingCall) -> str:
    """Enough of its id to name it."""
    return to_hex(call.id)[: 2 + _ID_DIGITS]


def describe(record: Record, vehicle: ContractInstance, call: PendingCall) -> Iterator[str]:
    """A pending call: its id, what it does, who has spoken, and what it waits for."""
    first, *details = VehicleCall(str(call.target), call.data).describe(record, vehicle)
    yield f"{short_id(call)}: {first}"
    yield from details
    for office, consent in call.consents.items():
        verb = "agreed" if consent.agreed else "objected"
        yield f"  {_NAMES[office]} {verb} on {utc(consent.given_at)}"
    yield f"  {state_of(call)}"


def state_of(call: PendingCall) -> str:
    """What a pending call waits for."""
    if call.ready_at is None or call.ready_at > int(chain.pending_timestamp):
        return _waits(call)
    return "can be done now by anybody, with `rackstream run act`"


def _waits(call: PendingCall) -> str:
    if call.ready_at is not None:
        return f"waits until {utc(call.ready_at)}, when its notice ends"
    return f"waits for {' and '.join(_NAMES[office] for office in call.waits_for)}"


def say(
    record: Record,
    vehicle: ContractInstance,
    call: VehicleCall,
    office: AccountAPI,
    *,
    agrees: bool = True,
) -> str:
    """Agree or object to a call, for every office that the account holds. Returns the call's id and
    what it waits for.

    Sends nothing if the account's consent counts until the call is ready: its notice would restart.
    """
    for known in _same_as(call, pending(record, vehicle)):
        if agrees and _has_agreed(record, vehicle, known, str(office.address)):
            return f"call {short_id(known)}: nothing sent, agreed before; {state_of(known)}"
    vehicle.consent(call.target, call.data, agrees, sender=office)
    (said,) = _same_as(call, pending(record, vehicle))
    return f"call {short_id(said)}: {state_of(said)}"


def _same_as(call: VehicleCall, calls: Sequence[PendingCall]) -> list[PendingCall]:
    """The pending call that is this one, if there is any."""
    return [one for one in calls if (one.target, one.data) == (call.target, bytes(call.data))]


def _has_agreed(record: Record, vehicle: ContractInstance, call: PendingCall, account: str) -> bool:
    """Whether all offices of this account have agreed, and need not do so again."""
    if call.ready_at is None:
        return False
    trustee = roles.over(roles.TRUSTEE, int(vehicle.clusterId()))
    holds = {
        Office.SPONSOR: vehicle.sponsor() == account,
        Office.TRUSTEE: record.system().authority.hasRole(trustee, account)[0],
        Office.LEAD_AGENT: vehicle.leadAgent()[0] == account,
    }
    given = [call.consents.get(office) for office, is_held in holds.items() if is_held]
    earliest = call.ready_at - int(vehicle.CONSENT_SECONDS())
    return bool(given) and all(
        one is not None and one.agreed and one.given_at > earliest for one in given
    )


def require_ready(call: PendingCall) -> None:
    """Raise NotReady if an office has not agreed, or the notice has not ended."""
    if call.ready_at is None or call.ready_at > int(chain.pending_timestamp):
        raise NotReady(f"this cannot be done yet: it {_waits(call)}")


def make(system: System, vehicle: ContractInstance, call: PendingCall, sender: AccountAPI) -> None:
    """Have the Vehicle make a call. If the sender is the buyer in a sale, this pays the price.

    Raises NotReady before anything is sent.
    """
    require_ready(call)
    approved = False
    sale = _arguments("Vehicle", "windUp", call.data)
    if sale is not None:
        payer, price_usd6 = sale[:2]
        if payer == sender.address:
            approve(system, vehicle, price_usd6, sender, "price")
            approved = True
        elif int(system.stablecoin.allowance(payer, vehicle)) < price_usd6:
            raise NotReady(
                f"the buyer {payer} has not approved the price, {exact_dollars(price_usd6)}, for"
                f" {vehicle.address}. The buyer can make this call: it then approves the price too"
            )
    try:
        vehicle.act(call.target, call.data, sender=sender)
    except ContractLogicError:
        if approved:
            system.stablecoin.approve(vehicle, 0, sender=sender)
        raise
