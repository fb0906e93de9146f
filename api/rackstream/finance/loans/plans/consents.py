"""Plans the transactions that consent to, object to or execute a call proposed to a Vehicle."""

from rackstream.chain import roles
from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Conflict
from rackstream.domain.formatting import price
from rackstream.domain.terms import Risk, grave_risk
from rackstream.domain.types import Address
from rackstream.finance.loans.messages.calls import describe_state, short_id
from rackstream.finance.loans.plans.calls import VehicleCall, describe, loan_blocks
from rackstream.finance.loans.plans.countries import country_exclusions
from rackstream.finance.loans.reader.vehicles import find_call, pending_calls
from rackstream.finance.offerings.contract import Office, Vehicle
from rackstream.finance.offerings.reader.call_limits import describe_late_vote, read_limit
from rackstream.finance.offerings.reader.pending_calls import WITHOUT_HOLDERS, PendingCall
from rackstream.finance.offerings.reader.vehicles import vehicle_of
from rackstream.own.clusters.governance import governance_of
from rackstream.own.clusters.handover import distribution_before_change


class NotReady(Conflict):
    """A call is still waiting for a consent, its notice period, or the buyer's money."""

    code = "not-ready"


async def agree(platform: Platform, sender: Address, cluster_id: int, call: VehicleCall) -> Plan:
    """Plan to agree to a call, for every role that the sender holds.

    The plan also agrees to related calls. When the supplier is replaced, the related calls stop
    deposits to loans that still pay the old supplier. When a loan is opened, the related calls bar
    lenders from the countries that the share excludes.

    A valid consent is not sent again, because that would restart the notice period.
    """
    vehicle = await vehicle_of(platform, cluster_id)
    pending = {known.id: known for known in await pending_calls(platform, vehicle)}
    blocks = await loan_blocks(platform, vehicle, call)
    steps = []
    terms = []
    for each in (*blocks, *await country_exclusions(platform, cluster_id, call), call):
        terms += await describe(platform, vehicle, each)
        known = pending.get(each.id)
        if known is None or not await _has_agreed(platform, vehicle, cluster_id, known, sender):
            text = f"Agree to call {short_id(each.id)}."
            steps.append(vehicle.step("consent", each.target, each.data, True, text=text))
    if call.id not in pending:
        terms += await _late_vote_risks(platform, vehicle, call)
    if blocks:
        terms.append("An open loan still pays the old payee: execute its block without delay.")
    return Plan.of(*steps, terms=terms)


async def _late_vote_risks(platform: Platform, vehicle: Vehicle, call: VehicleCall) -> list[Risk]:
    """Warn if a new request needs a vote, and can lapse before that ends."""
    block = await platform.client.scanned_head()
    too_late = describe_late_vote(await read_limit(platform, call.data, block.number), block.time)
    if too_late is None or (governance := await governance_of(vehicle)) is None:
        return []
    kind = await governance.covenants.kind_of(call.target, call.data)
    return [] if kind in WITHOUT_HOLDERS else [grave_risk(too_late)]


async def object_to(
    platform: Platform, sender: Address, cluster_id: int, call: VehicleCall
) -> Plan:
    """Plan to object to `call` in each role that the sender holds, replacing any consent."""
    vehicle = await vehicle_of(platform, cluster_id)
    text = f"Object to call {short_id(call.id)}."
    return Plan.of(
        vehicle.step("consent", call.target, call.data, False, text=text),
        terms=await describe(platform, vehicle, call),
    )


async def execute(platform: Platform, sender: Address, cluster_id: int, call_id: str) -> Plan:
    """Plan to execute the pending call whose id begins with `call_id`.

    If the call sells the cluster to the sender, the plan also pays the price. If the call opens a
    loan, the plan first executes the calls that exclude lenders by country, if they are ready.
    Raises NotFound, NotReady or InsufficientFunds.
    """
    vehicle = await vehicle_of(platform, cluster_id)
    pending = await find_call(platform, cluster_id, call_id)
    now = await platform.now()
    if pending.ready_at is None or pending.ready_at > now:
        state = describe_state(pending, cluster_id, now)
        raise NotReady(
            f"this cannot be done yet: the change {state}", value=now, limit=pending.ready_at
        )
    call = VehicleCall(pending.target, pending.data)
    approval = None
    terms = await describe(platform, vehicle, call)
    if (sale := call.arguments("Vehicle", "windUp")) is not None:
        payer, price_usd6, *_ = sale
        if payer == sender:
            approval = await platform.approval(sender, vehicle, price_usd6)
            if await governance_of(vehicle):
                terms.append(
                    f"You pay {price(price_usd6)} now. You can withdraw it if you are outbid."
                )
            else:
                terms.append(f"You are the buyer, and pay {price(price_usd6)} now.")
            if approval:
                terms.append("If the sale fails, one more transaction revokes the approval.")
        elif (allowed := await platform.stablecoin.allowance(payer, vehicle.address)) < price_usd6:
            raise NotReady(
                f"the buyer {payer} has not approved the payment of {price(price_usd6)} to the"
                f" contract {vehicle.address}. Ask the buyer to execute the sale, which also"
                " approves the payment",
                value=allowed,
                limit=price_usd6,
            )
    exclusions = await country_exclusions(platform, cluster_id, call)
    ready = await _ready(platform, vehicle, exclusions) if exclusions else []
    for exclusion in ready:
        terms += await describe(platform, vehicle, exclusion)
    if ready != exclusions:
        terms.append(
            grave_risk(
                "investors of the countries that the share excludes can lend. To prevent that,"
                f" each party first runs `rackstream consent approve {cluster_id}"
                f" {short_id(call.id)}`."
            )
        )
    acts = (
        vehicle.step("act", each.target, each.data, text=f"Execute call {short_id(each.id)}.")
        for each in (*ready, call)
    )
    distribution = None
    if call.changes_operator_of():
        distribution = await distribution_before_change(platform, cluster_id)
    return Plan.of(approval, distribution, *acts, terms=terms)


async def _ready(
    platform: Platform, vehicle: Vehicle, calls: list[VehicleCall]
) -> list[VehicleCall]:
    pending = await pending_calls(platform, vehicle)
    now = await platform.now()
    ids = {known.id for known in pending if known.ready_at is not None and known.ready_at <= now}
    return [call for call in calls if call.id in ids]


async def withdraw_price(platform: Platform, buyer: Address, cluster_id: int) -> Plan:
    """Plan to revoke the buyer's stablecoin approval, after the sale has failed."""
    vehicle = await vehicle_of(platform, cluster_id)
    coin = platform.stablecoin
    if not await coin.allowance(buyer, vehicle.address):
        return Plan()
    return Plan.of(coin.step("approve", vehicle.address, 0, text="Withdraw the price’s approval."))


async def _has_agreed(
    platform: Platform, vehicle: Vehicle, cluster_id: int, call: PendingCall, account: Address
) -> bool:
    """Whether the account has agreed for each of its roles, and the consents will still be valid
    when the call can be executed."""
    if call.ready_at is None:
        return False
    trustee = roles.over(roles.TRUSTEE, cluster_id)
    holds = {
        Office.SPONSOR: await vehicle.sponsor() == account,
        Office.TRUSTEE: await platform.authority.has_role(trustee, account),
        Office.LEAD_AGENT: (await vehicle.lead_agent())[0] == account,
    }
    given = [call.consents.get(office) for office, is_held in holds.items() if is_held]
    earliest = call.ready_at - await vehicle.read("CONSENT_SECONDS")
    return bool(given) and all(
        consent is not None and consent.agreed and consent.given_at > earliest for consent in given
    )
