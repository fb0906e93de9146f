"""Plans admissions, holding limits, pledges, freezes and legal orders.

Amounts are in millionths of a share, and times are Unix seconds.
"""

from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import astuple, dataclass, field, replace
from typing import Any, Final, Literal

from rackstream.base.countries import country_names
from rackstream.chain import roles
from rackstream.chain.contract_accounts import with_delegation
from rackstream.chain.contracts import ClusterShare
from rackstream.chain.plan import Plan, Step, rechecked, unrepeated
from rackstream.chain.platform import Platform
from rackstream.chain.sending.repeats import Logged, once
from rackstream.chain.simulation import simulate
from rackstream.chain.views import Attestation
from rackstream.domain.errors import ContractReverted, NotFound, OutOfRange
from rackstream.domain.formatting import share_count, shares, utc
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.terms import grave_risk
from rackstream.domain.types import DAY_SECONDS, UINT64_MAX, Address, Signature
from rackstream.own.clusters.reader.registry import find_vehicle
from rackstream.own.shares import messages, order_checks, reader
from rackstream.own.shares.contract import (
    NEVER,
    HoldingLimits,
    InvestorClass,
    Order,
    OrderKind,
    OrderStatus,
    attestation_message,
    attestation_struct,
)
from rackstream.own.shares.lost_payees import require_reachable

MAX_LOCK_DAY: Final = 2**16 - 1
"""The latest end of a lock-up that the contract can store, in days since 1970. It is in 2149."""

_NO_NEW_WAIT: Final = grave_risk(
    "the order’s waiting period is over, and does not start again. It can be executed as soon as"
    " both transfer agent and trustee back it."
)

OrderAction = Literal["adopt", "confirm", "cancel", "execute"]

_ONLY_SHARES: Final = (
    "The order moves only shares in this wallet. Unclaimed income, loans and the shares in a loan"
    " wallet stay with the owner."
)


# -- investors ------------------------------------------------------------------------------------


async def admit(
    platform: Platform,
    provider: Address,
    attestation: Attestation,
    sign: Callable[[Mapping[str, Any]], Signature],
    *,
    before_signing: Callable[[], Awaitable[None]] | None = None,
) -> Plan:
    """Plan to admit a wallet. `before_signing` and the provider's `sign` are called only if all
    other checks pass."""
    identity = platform.identity
    struct = attestation_struct(attestation)
    if await identity.attestation_of(attestation.wallet) == attestation:
        return Plan(note=f"{attestation.wallet} already has this attestation")
    text = f"Admit {attestation.wallet} as an investor."
    try:
        # The contract checks the signature last, so this simulation finds all other refusals.
        await simulate(
            platform, [identity.step("attest", struct, provider, b"", text=text)], provider
        )
    except ContractReverted as refusal:
        if refusal.name != "IdentityRegistry_BadSignature":
            raise
    if before_signing is not None:
        await before_signing()
    signature = sign(attestation_message(platform.chain_id, identity.address, struct))
    plan = Plan.of(identity.step("attest", struct, provider, signature, text=text))
    try:
        await simulate(platform, plan.steps, provider)
    except ContractReverted as refusal:
        raise await with_delegation(platform.client, provider, refusal) from None
    return plan


async def revoke(
    platform: Platform, officer: Address, wallet: Address, *, only_wallet: bool = False
) -> Plan:
    """Plan to revoke the admission of all of an investor's wallets, or of this wallet only."""
    investor_id, wallets = await reader.read_investor(platform, wallet)
    if only_wallet:
        wallets = (wallet,)
        step = platform.identity.step("revokeWallet", wallet, text=f"Revoke {wallet}.")
    else:
        text = f"Revoke investor {to_hex(investor_id)}."
        step = platform.identity.step("revokeInvestor", investor_id, text=text)
    terms = [f"{revoked} will not be able to receive shares." for revoked in wallets]
    return Plan.of(step, terms=[*terms, "The investor keeps all shares and their income."])


# -- limits ---------------------------------------------------------------------------------------


@dataclass(frozen=True)
class LimitChange:
    """The limits to change; None leaves a limit as it is. Lock-ups are rounded up to a day.
    Countries are ISO 3166-1 numbers."""

    min_holding: int | None = None
    max_holding: int | None = None
    max_holders: int | None = None
    locked_until: Mapping[InvestorClass, int] = field(default_factory=dict)
    excluded: Sequence[int] = ()
    admitted: Sequence[int] = ()

    def applied_to(self, base: HoldingLimits) -> HoldingLimits:
        """Apply this change to `base`. Raises OutOfRange if the contract cannot store a value."""
        days = list(base.locked_until_day)
        for investor_class, until in self.locked_until.items():
            day = -(-until // DAY_SECONDS)
            days[investor_class - 1] = _limit("day of a lock-up", day, 0, MAX_LOCK_DAY)
        return replace(
            base,
            min_holding=_limit("minimum holding", self.min_holding, base.min_holding, UINT64_MAX),
            max_holding=_limit("maximum holding", self.max_holding, base.max_holding, UINT64_MAX),
            max_holders=_limit("number of holders", self.max_holders, base.max_holders, 2**32 - 1),
            locked_until_day=tuple(days),
            excludes_countries=base.excludes_countries or bool(self.excluded),
        )


def _limit(name: str, value: int | None, default: int, maximum: int) -> int:
    if value is not None and not 0 <= value <= maximum:
        raise OutOfRange(name, value, 0, maximum)
    return default if value is None else value


@rechecked
async def set_limits(
    platform: Platform, issuer: Address, cluster_id: int, change: LimitChange
) -> Plan:
    """Plan to change holding limits. Once shares are issued, tighter limits need a notice period.

    Changes that are already scheduled are kept, but their notice period may restart. The reason is
    that the contract stores only one pending set of limits, and one pending set of countries.
    """
    identity = platform.identity
    share = await platform.share(cluster_id)
    rules = await reader.read_rules(platform, cluster_id)
    base = rules.scheduled_limits or rules.limits
    steps = []
    if (limits := change.applied_to(base)) != base:
        text = f"Set the limits of cluster {cluster_id}: {messages.describe_limits(limits)}."
        steps.append(identity.step("scheduleLimits", share.address, astuple(limits), text=text))
    # Admitting a country deletes the scheduled exclusions, so do it first and schedule them anew.
    excluded = {*rules.scheduled_countries, *change.excluded} - {*change.admitted}
    if change.excluded or change.admitted:
        for countries, is_excluded in ((change.admitted, False), (sorted(excluded), True)):
            if countries:
                verb = "Exclude" if is_excluded else "Admit"
                text = f"{verb} investors of these countries: {country_names(countries)}."
                arguments = share.address, list(countries), is_excluded
                steps.append(identity.step("scheduleCountries", *arguments, text=text))
    terms: list[str] = []
    if await share.total_supply():
        terms.append("Looser limits take effect at once. Tighter ones need seven days’ notice.")
    if rules.limits_at or rules.countries_at:
        terms.append("A scheduled change stays scheduled, but its notice may start again.")
    return Plan(steps, terms)


async def apply_limits(platform: Platform, sender: Address, cluster_id: int) -> Plan:
    """Plan to put scheduled holding limits in force, once their notice period has ended."""
    share = await platform.share(cluster_id)
    text = f"Put the scheduled limits of cluster {cluster_id} in force."
    return Plan.of(platform.identity.step("applyRules", share.address, text=text))


async def cancel_limits(platform: Platform, issuer: Address, cluster_id: int) -> Plan:
    share = await platform.share(cluster_id)
    text = f"Cancel the scheduled limits of cluster {cluster_id}."
    return Plan.of(platform.identity.step("withdrawRules", share.address, text=text))


# -- pledges --------------------------------------------------------------------------------------


async def allow_taker(platform: Platform, admin: Address, taker: Address) -> Plan:
    if await platform.authority.has_role(roles.ENCUMBRANCER_ROLE, taker):
        return Plan(note=f"shares could already be pledged to {taker}")
    text = f"Let owners pledge their shares to {taker}."
    return Plan.of(
        platform.authority.step("grantRole", roles.ENCUMBRANCER_ROLE, taker, 0, text=text),
        terms=[f"{taker} can deliver shares that are pledged to it to any admitted investor."],
    )


@unrepeated
async def pledge(
    platform: Platform,
    owner: Address,
    cluster_id: int,
    taker: Address,
    amount: int,
    *,
    until: int | None = None,
    assignment: tuple[int, Address] | None = None,
) -> Plan:
    """Plan to pledge `amount` more shares. `assignment` is a number of shares and a payee, who then
    receives the income of that many pledged shares."""
    share = await platform.share(cluster_id)
    text = f"Pledge {share_count(amount)} of cluster {cluster_id} to {taker}."
    if until is None:
        steps = [share.step("encumber", taker, amount, text=text)]
    else:
        steps = [share.step("encumberUntil", taker, amount, until, text=text)]
    held = await share.encumbrance_of(owner, taker)
    ends_at = until or NEVER
    done_before = None
    if held.amount and held.expires_at > await platform.now():
        # An owner has one pledge to each taker. Adding to it never makes it end earlier.
        ends_at = max(held.expires_at, until or 0)
        done_before = f"You have already pledged {share_count(held.amount)} to {taker}."
    end = "it releases them" if ends_at == NEVER else utc(ends_at)
    terms = [
        f"Until {end}, you cannot move these shares, and the taker can deliver them to others."
    ]
    if assignment is not None:
        units, payee = assignment
        await require_reachable(platform, owner, payee)
        text = f"Assign the income of {shares(units)} of them to {payee}."
        steps.append(share.step("assignIncome", taker, units, payee, text=text))
        terms.append("Assigned income cannot be taken back while the pledge lasts.")
    return Plan(steps, terms, done_before=done_before)


async def release(
    platform: Platform, taker: Address, cluster_id: int, owner: Address, amount: int | None = None
) -> Plan:
    """Plan to release shares that `owner` pledged to `taker`, by default all. Raises NotFound."""
    share = await platform.share(cluster_id)
    if amount is None:
        return await _release(share, taker, owner, None)
    same = {"owner": owner, "taker": taker, "amount": amount}
    history = Logged(f"released {share_count(amount)} of {owner}", share, "Release", same)
    return await once(platform, _release(share, taker, owner, amount), history)


async def _release(share: ClusterShare, taker: Address, owner: Address, amount: int | None) -> Plan:
    held = (await share.encumbrance_of(owner, taker)).amount
    if held == 0:
        raise NotFound(f"{owner} has pledged no shares to {taker}", value=owner)
    amount = held if amount is None else min(amount, held)
    text = f"Release {shares(amount)} of the {share_count(held)} that {owner} pledged to you."
    return Plan.of(share.step("release", owner, amount, text=text))


async def release_expired(
    platform: Platform, sender: Address, cluster_id: int, owner: Address, taker: Address
) -> Plan:
    share = await platform.share(cluster_id)
    text = f"Release the expired pledge of {owner} to {taker}."
    return Plan.of(share.step("releaseExpired", owner, taker, text=text))


# -- freezes and legal orders ---------------------------------------------------------------------


async def freeze(
    platform: Platform,
    agent: Address,
    cluster_id: int,
    wallet: Address,
    amount: int,
    reference: bytes,
) -> Plan:
    """Plan to freeze `amount` shares in total. If `amount` is WHOLE, income is frozen too."""
    text = f"Freeze {messages.describe_frozen(amount)} of {wallet} in cluster {cluster_id}."
    plan = await _enforce(platform, "freeze", cluster_id, wallet, amount, reference, text=text)
    return replace(plan, terms=["The freeze expires unless the trustee confirms it in time."])


async def confirm_freeze(
    platform: Platform, trustee: Address, cluster_id: int, wallet: Address
) -> Plan:
    """Plan to confirm a wallet's frozen amount, so that the freeze lasts until it is lifted."""
    await platform.cluster(cluster_id)
    amount = (await platform.contract("Enforcement").read("freezeOf", cluster_id, wallet)).amount
    text = (
        f"Keep {messages.describe_frozen(amount)} of {wallet} in cluster {cluster_id} frozen until"
        " the trustee lifts the freeze."
    )
    return await _enforce(platform, "confirmFreeze", cluster_id, wallet, amount, text=text)


async def lift_freeze(
    platform: Platform, office: Address, cluster_id: int, wallet: Address, remaining: int = 0
) -> Plan:
    text = f"Lower the freeze of {wallet} in cluster {cluster_id} to {share_count(remaining)}."
    plan = await _enforce(platform, "unfreeze", cluster_id, wallet, remaining, text=text)
    block = await platform.client.scanned_head()
    kept = await reader.OpenOrderReader(platform).claimed_shares(block, cluster_id, wallet)
    if remaining >= kept:
        return plan
    risk = (
        f"the trustee has confirmed a freeze of {share_count(kept)}, or open orders claim them. To"
        f" keep them frozen, add --shares {shares(kept).replace(',', '')}."
    )
    return replace(plan, terms=[grave_risk(risk)])


async def waive_wait(
    platform: Platform, trustee: Address, cluster_id: int, wallet: Address
) -> Plan:
    text = f"Allow a new freeze of {wallet} in cluster {cluster_id} at once."
    return await _enforce(platform, "waiveCooldown", cluster_id, wallet, text=text)


async def expire_freeze(
    platform: Platform, sender: Address, cluster_id: int, wallet: Address
) -> Plan:
    text = f"End the unconfirmed freeze of {wallet} in cluster {cluster_id}."
    return await _enforce(platform, "lapseFreeze", cluster_id, wallet, text=text)


@unrepeated
async def propose_transfer(
    platform: Platform,
    agent: Address,
    cluster_id: int,
    owner: Address,
    to: Address,
    amount: int,
    reference: bytes,
) -> Plan:
    text = f"Propose to move {share_count(amount)} of cluster {cluster_id} from {owner} to {to}."
    arguments = cluster_id, owner, to, amount, reference
    plan = await _enforce(platform, "proposeForcedTransfer", *arguments, text=text)
    await require_reachable(platform, agent, to)
    order = await _as_proposed(platform, OrderKind.FORCED_TRANSFER, *arguments)
    block = await platform.client.scanned_head()
    same = (
        f"The open order {other.order_id} already moves these shares, with this reference."
        for other in await reader.OpenOrderReader(platform).transfers(block, cluster_id)
        if (other.owner, other.to, other.amount, other.reference) == (owner, to, amount, reference)
    )
    terms = [_ONLY_SHARES, *await order_checks.warnings_of(platform, order)]
    return replace(plan, terms=terms, done_before=next(same, None))


async def propose_recovery(
    platform: Platform,
    agent: Address,
    cluster_id: int,
    lost: Address,
    replacement: Address,
    reference: bytes,
) -> Plan:
    """Plan an order that moves everything from a lost wallet to its investor's new one."""
    text = f"Propose to move all that {lost} has in cluster {cluster_id} to {replacement}."
    arguments = cluster_id, lost, replacement, reference
    plan = await _enforce(platform, "proposeRecovery", *arguments, text=text)
    order = await _as_proposed(
        platform, OrderKind.RECOVERY, cluster_id, lost, replacement, 0, reference
    )
    return replace(plan, terms=await order_checks.warnings_of(platform, order))


async def _as_proposed(
    platform: Platform,
    kind: OrderKind,
    cluster_id: int,
    owner: Address,
    to: Address,
    amount: int,
    reference: bytes,
) -> Order:
    """Build the order that a proposal would create now. It has no id or expiry yet."""
    name = "RECOVERY_DELAY" if kind is OrderKind.RECOVERY else "FORCED_TRANSFER_DELAY"
    delay = await platform.contract("Enforcement").read(name)
    return Order(
        order_id=0,
        cluster_id=cluster_id,
        kind=kind,
        status=OrderStatus.PROPOSED,
        executable_at=await platform.now() + delay,
        expires_at=NEVER,
        amount=amount,
        owner=owner,
        to=to,
        reference=reference,
    )


async def act_on_order(
    platform: Platform, sender: Address, order_id: int, action: OrderAction
) -> Plan:
    order = await reader.read_order(platform, order_id)
    if action == "adopt" and not order.dismissed_agent:
        return Plan(note=f"Order {order_id} needs no new transfer agent.")
    text = f"{action.capitalize()} order {order_id}."
    steps = [platform.contract("Enforcement").step(f"{action}Order", order_id, text=text)]
    terms = messages.order_terms(order)
    if action in ("adopt", "confirm"):
        terms += await order_checks.warnings_of(platform, order)
        if order.executable_at <= await platform.now():
            terms.append(_NO_NEW_WAIT)
    if action == "confirm" and order.kind is OrderKind.FORCED_TRANSFER:
        steps += await _keep_frozen(platform, order)
    if action == "execute" and order.kind is OrderKind.RECOVERY:
        steps += await _move_vault_shares(platform, order.cluster_id, order.owner)
    return Plan(steps, terms)


async def _keep_frozen(platform: Platform, order: Order) -> list[Step]:
    """Return a step that confirms the freeze, if it would expire before the order is due."""
    enforcement = platform.contract("Enforcement")
    arguments = (order.cluster_id, order.owner)
    held = await enforcement.read("freezeOf", *arguments)
    is_expiring = held.confirmedAmount < order.amount <= held.amount
    if not is_expiring or held.expiresAt > order.executable_at:
        return []
    text = (
        f"Keep {share_count(order.amount)} frozen until the order is executed, or you lift the"
        f" freeze."
    )
    return [enforcement.step("confirmFreeze", *arguments, order.amount, text=text)]


async def _move_vault_shares(platform: Platform, cluster_id: int, lost: Address) -> list[Step]:
    """Return the steps that move a lost wallet's vault shares to the replacement wallet."""
    vehicle = await find_vehicle(platform, cluster_id)
    addresses = await vehicle.read("facilities") if vehicle else ()
    return [
        facility.step("recover", lost, text=f"Move the claim on loan {rank} to the new wallet.")
        for rank, address in enumerate(addresses, start=1)
        if await (facility := platform.contract("Facility", address)).read("balanceOf", lost)
    ]


async def _enforce(
    platform: Platform, function: str, cluster_id: int, *arguments: object, text: str
) -> Plan:
    await platform.cluster(cluster_id)
    return Plan.of(
        platform.contract("Enforcement").step(function, cluster_id, *arguments, text=text)
    )
