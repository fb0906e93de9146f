"""Finds a cluster's Vehicle, its loans, and the calls that wait for consent."""

from dataclasses import dataclass
from itertools import pairwise

from rackstream.base.option_names import option
from rackstream.chain.contracts import At, totals
from rackstream.chain.plan import NEXT_BLOCK
from rackstream.chain.platform import Platform
from rackstream.chain.sending.repeats import PastOrder
from rackstream.domain.errors import NotFound
from rackstream.domain.formatting import counted
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import Address
from rackstream.finance.loans.contract import Facility
from rackstream.finance.offerings.contract import Vehicle, first_block, offered_by
from rackstream.finance.offerings.reader.offerings import read_loan_limits
from rackstream.finance.offerings.reader.pending_calls import PendingCall, PendingCallReader
from rackstream.finance.offerings.reader.vehicles import vehicle_of


async def offered_vehicle_of(platform: Platform, cluster_id: int) -> Vehicle:
    """Return the Vehicle that offered a cluster's shares, even if the registrar has since replaced
    it as issuer. Raises UnknownCluster, NoVehicle."""
    await platform.cluster(cluster_id)
    return await offered_by(platform, cluster_id) or await vehicle_of(platform, cluster_id)


async def facilities_of(vehicle: Vehicle, block: int | str = "latest") -> list[Facility]:
    return [Facility(vehicle.client, address) for address in await vehicle.facilities(block=block)]


async def facility_of(vehicle: Vehicle, rank: int | None) -> Facility:
    """Return the loan with this rank (1 is the most senior). `rank` may be None if the cluster has
    only one loan. Spare loans, which exist only for refinancing, do not count. Raises NotFound."""
    facilities = await facilities_of(vehicle)
    if rank is None:
        limits = await read_loan_limits(vehicle)
        if sum(not loan.is_spare for loan in limits.values()) == 1:
            return facilities[0]
    if rank is None or not 1 <= rank <= len(facilities):
        cluster_id = await vehicle.read("clusterId")
        hint = ""
        if facilities:
            hint = f": {option('loan')} selects one by its rank, where 1 is the most senior"
            hint += f". `rackstream loan view {cluster_id}` shows the ranks"
        raise NotFound(
            f"cluster {cluster_id} has {counted(len(facilities), 'loan')}{hint}",
            value=rank,
            limit=len(facilities),
        )
    return facilities[rank - 1]


async def debts_of(vehicle: Vehicle) -> dict[Address, int]:
    """Read the debt of each loan in 10⁻⁶ dollars, the most senior first."""
    return {
        facility.address: await facility.debt_usd6(block=NEXT_BLOCK)
        for facility in await facilities_of(vehicle)
    }


@dataclass(frozen=True, slots=True)
class PriceDivision:
    """The split of a cluster's sale price among lenders, operator and holders."""

    lenders_usd6: int
    operator_usd6: int
    holders_usd6: int

    @classmethod
    def of(cls, price_usd6: int, debt_usd6: int, unpaid_cost_usd6: int) -> PriceDivision:
        lenders = min(price_usd6, debt_usd6)
        operator = min(price_usd6 - lenders, unpaid_cost_usd6)
        return cls(lenders, operator, price_usd6 - lenders - operator)


async def divide_price(
    platform: Platform, vehicle: Vehicle, cluster_id: int, price_usd6: int, block: At = NEXT_BLOCK
) -> PriceDivision:
    """Compute how a cluster's sale price would be split. Ignores undistributed income."""
    financing = await vehicle.financing(block=block)
    state = await platform.waterfall.read("state", cluster_id, block=block)
    return PriceDivision.of(price_usd6, financing.debt_usd6, state.operatorShortfall)


async def spare_of(vehicle: Vehicle, loan: Facility) -> Facility | None:
    """Find the unused spare loan that is reserved for refinancing `loan`, or return None."""
    limits = await read_loan_limits(vehicle)
    behind = dict(pairwise(limits)).get(loan.address)
    if behind is None or not limits[behind].is_spare:
        return None
    spare = Facility(vehicle.client, behind)
    return None if (await spare.loan()).lent_usd6 else spare


async def pending_calls(platform: Platform, vehicle: Vehicle) -> list[PendingCall]:
    """List a Vehicle's proposed calls that are not executed yet, oldest first."""
    block = await platform.client.scanned_head()
    return await PendingCallReader(platform).read(vehicle, block.number)


async def undoes_repair(platform: Platform, vehicle: Vehicle, target: Address, data: bytes) -> bool:
    """Whether a call is pending, and would undo a later repair."""
    if target != platform.registry.address:
        return False
    return any(
        call.outdated and call.data == data for call in await pending_calls(platform, vehicle)
    )


async def find_call(platform: Platform, cluster_id: int, prefix: str) -> PendingCall:
    """Find the one pending call whose id begins with `prefix`. Raises NotFound."""
    calls = await pending_calls(platform, await vehicle_of(platform, cluster_id))
    digits = f"0x{prefix.lower().removeprefix('0x')}"
    found = [call for call in calls if to_hex(call.id).startswith(digits)]
    if len(found) != 1:
        raise NotFound(
            f"{len(found) or 'no'} proposed changes have an id that begins with {prefix}:"
            f" `rackstream consent list {cluster_id}` shows them",
            value=prefix,
        )
    return found[0]


async def lent_by(platform: Platform, facility: Facility, lender: Address) -> list[PastOrder]:
    """List an account's deposits to a loan, in 10⁻⁶ dollars."""
    events = await totals.loan_deposits(facility, first_block(platform)).events()
    own = (event for event in events if event.fields["sender"] == lender)
    return [PastOrder(event.fields["assets"], event.log) for event in own]


async def repaid_by(platform: Platform, facility: Facility, payer: Address) -> list[PastOrder]:
    """List an account's repayments of a loan, in 10⁻⁶ dollars."""
    events = await totals.repayments(facility, first_block(platform)).events()
    own = (event for event in events if event.fields["payer"] == payer)
    return [PastOrder(event.fields["amountUsd6"], event.log) for event in own]
