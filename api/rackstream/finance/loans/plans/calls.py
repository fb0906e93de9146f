"""Builds the calls that an offering's Vehicle contract makes once the required parties consent."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, Final

from rackstream.base.option_names import option
from rackstream.chain import roles
from rackstream.chain.abi import contract_abi
from rackstream.chain.contracts import ZERO_ADDRESS, Contract
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Conflict, NotFound, UndecodableAnswer
from rackstream.domain.formatting import utc
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.terms import grave_risk, prefixed
from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.finance.loans.contract import Facility
from rackstream.finance.loans.messages.calls import BLOCKING_MAX_HOLDING, describe_call
from rackstream.finance.loans.plans.changed_terms import changed_terms
from rackstream.finance.loans.reader.vehicles import (
    debts_of,
    facilities_of,
    facility_of,
    undoes_repair,
)
from rackstream.finance.offerings.contract import Vehicle
from rackstream.finance.offerings.promises import WITHOUT_SAFEGUARDS, has_safeguards
from rackstream.finance.offerings.reader.outdated_requests import UNDOES_REPAIR
from rackstream.finance.offerings.reader.pending_calls import new_payee_of
from rackstream.finance.offerings.reader.vehicles import vehicle_of
from rackstream.own.clusters.governance import governance_of, keeps_promises
from rackstream.own.clusters.handover import describe_operator_pay
from rackstream.own.platform.reader import members_of
from rackstream.own.shares.contract import OrderKind
from rackstream.own.shares.reader import read_order

_LONG_LENDING_SECONDS: Final = 90 * DAY_SECONDS


@dataclass(frozen=True, slots=True)
class VehicleCall:
    """A contract call for a Vehicle to make. `notes` are extra lines of text for the signer."""

    target: Address
    data: bytes
    notes: Sequence[str] = ()

    @classmethod
    def to(cls, contract: Contract, function: str, *arguments: object) -> VehicleCall:
        return cls(contract.address, contract.encode(function, *arguments))

    @property
    def id(self) -> bytes:
        """The call's id in the contract: the hash of the ABI-encoded target and data."""
        encoded = contract_abi("Vehicle").functions["readyAt"].encode((self.target, self.data))
        return keccak256(encoded[4:])

    def arguments(self, contract: str, function: str) -> tuple[Any, ...] | None:
        """Decode the call's arguments; None unless it is a valid call of this function."""
        try:
            return contract_abi(contract).functions[function].decode_arguments(self.data)
        except UndecodableAnswer:
            return None

    def changes_operator_of(self) -> int | None:
        """Return the cluster whose operator this call appoints or dismisses, if any."""
        for function in ("grantRole", "revokeRole"):
            if arguments := self.arguments("Authority", function):
                power, cluster_id = divmod(int(arguments[0]), roles.MAX_CLUSTER_ID + 1)
                return cluster_id if power == roles.OPERATOR else None
        return None


async def describe(platform: Platform, vehicle: Vehicle, call: VehicleCall) -> list[str]:
    """Describe a Vehicle's call in lines of text: a title, then its terms, indented."""
    found = describe_call(call.data, call.target, await debts_of(vehicle))
    opening = call.arguments("Facility", "open")
    changes = await changed_terms(platform, vehicle, *opening) if opening else []
    details = [f"{name}: {value}" for name, value in (*found.details, *changes)]
    if (grant := call.arguments("Authority", "grantRole")) is not None:
        role, account, _ = grant
        if others := [member for member in await members_of(platform, role) if member != account]:
            details.append(f"In addition to: {', '.join(others)}")
    if cluster_id := call.changes_operator_of():
        details += await describe_operator_pay(platform, cluster_id)
    if call.arguments("Vehicle", "windUp") is not None and await governance_of(vehicle):
        details.append("The price is the first bid in a 30-day auction. The highest bid wins.")
    if opening and not await governance_of(vehicle):
        _, _, lend_until, *_ = opening[0]
        if lend_until - await platform.now() > _LONG_LENDING_SECONDS:
            details.append(
                grave_risk(
                    f"lenders cannot replace their agent while lending is open, up to"
                    f" {utc(lend_until)}, even if its key is stolen. Choose an earlier"
                    f" {option('lend_until')}."
                )
            )
    if await undoes_repair(platform, vehicle, call.target, call.data):
        details.append(UNDOES_REPAIR)
    return [found.title, *(prefixed("  ", line) for line in (*details, *call.notes))]


def require_appointable(account: Address) -> None:
    """Refuse the zero address for a role. The contracts would do so only after the vote."""
    if account == ZERO_ADDRESS:
        raise Conflict("the zero address cannot take over a role", value=account)


async def new_sponsor(platform: Platform, cluster_id: int, sponsor: Address) -> VehicleCall:
    require_appointable(sponsor)
    return VehicleCall.to(await vehicle_of(platform, cluster_id), "changeSponsor", sponsor)


async def new_payee(platform: Platform, cluster_id: int, payee: Address) -> VehicleCall:
    """Build the call that replaces the supplier. Raises Conflict if the Vehicle would refuse."""
    vehicle = await vehicle_of(platform, cluster_id)
    if await keeps_promises(vehicle) and await vehicle.test_ends_with():
        raise Conflict(f"cluster {cluster_id} is live, so its supplier cannot be replaced")
    return VehicleCall.to(platform.contract("Offering"), "changePayee", cluster_id, payee)


async def later_delivery(platform: Platform, cluster_id: int, deliver_by: int) -> VehicleCall:
    return VehicleCall.to(platform.contract("Offering"), "postpone", cluster_id, deliver_by)


async def appointment(
    platform: Platform, cluster_id: int, account: Address, power: int
) -> VehicleCall:
    """Build the call that appoints an additional operator or transfer agent."""
    require_appointable(account)
    role = roles.over(power, cluster_id)
    return VehicleCall.to(platform.authority, "grantRole", role, account, 0)


async def dismissal(
    platform: Platform, cluster_id: int, account: Address, power: int
) -> VehicleCall:
    """Build the call that dismisses an operator or transfer agent. Raises NotFound if the account
    does not hold that role."""
    role = roles.over(power, cluster_id)
    if not await platform.authority.has_role(role, account):
        raise NotFound(
            f"{account} is not {roles.name_of(role)}, so it cannot be dismissed", value=account
        )
    return VehicleCall.to(platform.authority, "revokeRole", role, account)


async def relation(platform: Platform, cluster_id: int, wallet: Address) -> VehicleCall:
    """Build the call that declares a wallet a related party, from the current hour on."""
    epoch = epoch_at(await platform.now())
    related = platform.contract("RelatedParties")
    return VehicleCall.to(related, "declare", cluster_id, wallet, epoch, bytes(32))


async def new_transfer_agent(platform: Platform, cluster_id: int, agent: Address) -> VehicleCall:
    """Build the call that appoints `agent`, replacing the longest-serving transfer agent if any."""
    require_appointable(agent)
    vehicle = await vehicle_of(platform, cluster_id)
    if await _release_of(platform, vehicle) in WITHOUT_SAFEGUARDS:
        raise Conflict(
            f"cluster {cluster_id} is older than contract release 0.6.0, so replacing its transfer"
            f" agent needs the trustee's consent: use {option('transfer_agent')} and"
            f" {option('dismiss_transfer_agent')}"
        )
    agents = await members_of(platform, roles.over(roles.TRANSFER_AGENT, cluster_id))
    return VehicleCall.to(vehicle, "replaceTransferAgent", (ZERO_ADDRESS, *agents)[-1], agent)


async def transfer_cancellation(platform: Platform, cluster_id: int, order_id: int) -> VehicleCall:
    """Build the call that cancels the cluster's open forced transfers, up to order `order_id`."""
    _require_safeguards(
        platform, "only the trustee and the transfer agent can cancel a forced transfer"
    )
    order = await read_order(platform, order_id)
    if (order.cluster_id, order.kind) != (cluster_id, OrderKind.FORCED_TRANSFER):
        raise Conflict(
            f"order {order_id} is not a forced transfer in cluster {cluster_id}. A vote can"
            f" cancel only forced transfers, not the recovery of a lost wallet",
            value=order_id,
        )
    return VehicleCall.to(platform.contract("Enforcement"), "cancelTransfers", cluster_id, order_id)


def reserve_draw(
    platform: Platform, cluster_id: int, usd6: int, payee: Address, document: bytes
) -> VehicleCall:
    """Build a payment from the reserve. It does not count towards the trustee's yearly limit."""
    _require_safeguards(
        platform, "the trustee can draw on the reserve without a vote, with `cluster draw-reserve`"
    )
    return VehicleCall.to(platform.waterfall, "drawReserve", cluster_id, usd6, payee, document)


async def _release_of(platform: Platform, vehicle: Vehicle) -> str | None:
    release = platform.releases.find_by_code(
        Vehicle.ABI, await platform.client.code_at(vehicle.address)
    )
    return release.name if release else None


def _require_safeguards(platform: Platform, instead: str) -> None:
    if not has_safeguards(platform):
        raise Conflict(f"this needs contract release 0.6.0 or later. On this deployment, {instead}")


async def loan_unblock(platform: Platform, cluster_id: int, rank: int) -> VehicleCall:
    """Build the call that unblocks a loan, so that lenders can deposit and transfer again."""
    facility = await facility_of(await vehicle_of(platform, cluster_id), rank)
    return await _loan_limit(platform, facility, 0)


async def loan_blocks(platform: Platform, vehicle: Vehicle, call: VehicleCall) -> list[VehicleCall]:
    """If `call` replaces the supplier, build calls that block deposits to the cluster's loans.

    Before contract release 0.4.0, a loan would keep paying the old supplier, because its payee
    cannot change. A block takes effect after a notice period. A loan whose block is already active
    or scheduled is skipped, because a second call would restart that period.
    """
    if (payee := new_payee_of(call.data)) is None or await governance_of(vehicle):
        return []
    identity = platform.identity
    now = await platform.now()
    blocks = []
    for facility in await facilities_of(vehicle):
        loan = await facility.loan()
        if loan.starts_at <= now or loan.terms.payee == payee:
            continue
        current = await identity.read("limitsOf", facility.address)
        scheduled, *_ = await identity.read_all("scheduledLimits", facility.address)
        if BLOCKING_MAX_HOLDING not in (current.maxHolding, scheduled.maxHolding):
            blocks.append(await _loan_limit(platform, facility, BLOCKING_MAX_HOLDING))
    return blocks


async def _loan_limit(platform: Platform, facility: Facility, max_holding: int) -> VehicleCall:
    _, _, *others = await platform.identity.read("limitsOf", facility.address)
    limits = (0, max_holding, *others)
    return VehicleCall.to(platform.identity, "scheduleLimits", facility.address, limits)
