"""Reads admissions, issued shares, holding limits, pledges and legal orders."""

from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from typing import Any, Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain import roles
from rackstream.chain.abi import record_of
from rackstream.chain.contracts import ZERO_ADDRESS, At, ClusterShare, DecodedEvent, totals
from rackstream.chain.followed_events import FollowedEvents
from rackstream.chain.plan import NEXT_BLOCK
from rackstream.chain.platform import Platform
from rackstream.chain.views import Attestation, Block
from rackstream.domain.errors import NotFound
from rackstream.domain.types import Address
from rackstream.kit.caches import BLOCKS_KEPT, cached
from rackstream.own.shares.contract import (
    DELIVERY_LOCK,
    NEVER,
    NOT_ADMITTED,
    WHOLE,
    HoldingLimits,
    Order,
    OrderKind,
    OrderStatus,
)
from rackstream.own.shares.recoveries import Recoveries, Replacement

_PARALLEL: Final = 32


@dataclass(frozen=True, slots=True)
class Rules:
    """A share's holding limits and excluded countries. `limits_at` and `countries_at` are the
    earliest times to apply a scheduled change of each; None if none is scheduled."""

    cluster_id: int
    holders: int
    limits: HoldingLimits
    excluded_countries: tuple[int, ...]
    scheduled_limits: HoldingLimits | None
    limits_at: int | None
    scheduled_countries: tuple[int, ...]
    countries_at: int | None


@dataclass(frozen=True, slots=True)
class Pledge:
    """Shares that an owner has pledged to `taker`, in 10⁻⁶ shares. The income of the `assigned`
    part goes to `payee`. If `expires_at` is None, the pledge lasts until `taker` ends it."""

    cluster_id: int
    taker: Address
    amount: int
    assigned: int
    expires_at: int | None
    payee: Address | None


async def new_attestation(
    platform: Platform,
    wallet: Address,
    investor_id: bytes,
    country: int,
    investor_class: int,
    seconds: int,
) -> Attestation:
    """Build an attestation that is valid from now for `seconds`. It is dated after the wallet's
    last attestation or revocation, because the contract refuses any earlier date."""
    known = await platform.identity.attestation_of(wallet)
    revoked_at = await platform.identity.read("investorRevokedAt", investor_id)
    newest = await platform.client.block()
    issued_at = max(newest.time, revoked_at + 1, known.issued_at + 1 if known else 0)
    return Attestation(
        wallet=wallet,
        investor_id=investor_id,
        country=country,
        investor_class=investor_class,
        issued_at=issued_at,
        expires_at=issued_at + seconds,
    )


async def is_admitted(platform: Platform, wanted: Attestation) -> bool:
    """Whether the wallet is now admitted with the investor id, country and class in `wanted`."""
    known = await platform.identity.attestation_of(wanted.wallet)
    return (
        known is not None
        and known.investor_id == wanted.investor_id
        and (known.country, known.investor_class) == (wanted.country, wanted.investor_class)
        and known.expires_at > await platform.now()
        and await platform.identity.can_receive(wanted.wallet)
    )


async def read_investor(platform: Platform, wallet: Address) -> tuple[bytes, tuple[Address, ...]]:
    """Read the id and all wallets of the investor who owns `wallet`. Raises NotFound."""
    known = await platform.identity.attestation_of(wallet)
    if known is None:
        raise NotFound(f"{wallet} was never admitted as an investor's wallet", value=wallet)
    return known.investor_id, await platform.identity.wallets_of(known.investor_id)


def first_block_of(platform: Platform, cluster_id: int) -> int:
    """Return a block before which a cluster's share has no events."""
    recorded = platform.deployment.shares.get(cluster_id)
    return recorded.block if recorded else platform.block_of("ClusterRegistry")


async def read_issued(platform: Platform, cluster_id: int) -> Counter[Address]:
    """Sum the shares ever issued to each wallet, in millionths of a share."""
    share = await platform.share(cluster_id)
    issued: Counter[Address] = Counter()
    for event in await totals.share_supply(share, first_block_of(platform, cluster_id)).events():
        if event.fields["from"] == ZERO_ADDRESS:
            issued[event.fields["to"]] += event.fields["value"]
    return issued


async def transfer_refusal(
    platform: Platform, cluster_id: int, owner: Address, to: Address, amount: int
) -> str:
    """Return the reason why a share transfer would be refused, or "" if it is possible."""
    desk = platform.contract("HolderDesk")
    reason = await desk.read("whyNot", cluster_id, owner, to, amount, block=NEXT_BLOCK)
    # The contract gives `UNTIL_DELIVERY` as a date.
    reason = reason.replace("2149-06-06", DELIVERY_LOCK)
    return reason.replace("not attested to as an investor, or no longer", NOT_ADMITTED)


async def read_rules(platform: Platform, cluster_id: int) -> Rules:
    identity = platform.identity
    share = (await platform.share(cluster_id)).address
    limits = record_of(HoldingLimits, await identity.read("limitsOf", share))
    scheduled, limits_at = await identity.read("scheduledLimits", share)
    countries, countries_at = await identity.read("scheduledCountries", share)
    holders = await identity.read("holdersOf", share)
    excluded = await _excluded_countries(platform, share) if limits.excludes_countries else ()
    scheduled_limits = record_of(HoldingLimits, scheduled) if limits_at else None
    return Rules(
        cluster_id=cluster_id,
        holders=holders,
        limits=limits,
        excluded_countries=excluded,
        scheduled_limits=scheduled_limits,
        limits_at=limits_at or None,
        scheduled_countries=tuple(countries),
        countries_at=countries_at or None,
    )


async def _excluded_countries(platform: Platform, share: Address) -> tuple[int, ...]:
    """Read the excluded countries from events, because the contract has no list."""
    newest: dict[int, bool] = {}
    async for event in platform.identity.newest_first(
        ["CountryExclusionChanged"],
        from_block=platform.block_of("IdentityRegistry"),
        first_indexed=share,
    ):
        newest.setdefault(event.fields["country"], event.fields["excluded"])
    return tuple(sorted(country for country, is_excluded in newest.items() if is_excluded))


async def read_pledges(platform: Platform, owner: Address) -> list[Pledge]:
    """List an owner's pledges, ordered by cluster and then oldest first."""
    pledges = []
    for cluster_id in range(1, await platform.registry.cluster_count() + 1):
        if (address := (await platform.registry.cluster(cluster_id)).share) is None:
            continue
        share = ClusterShare(platform.client, address)
        for taker in await share.read("takersOf", owner):
            held = await share.encumbrance_of(owner, taker)
            expires_at = None if held.expires_at == NEVER else held.expires_at
            payee = held.payee if held.assigned else None
            pledges.append(
                Pledge(
                    cluster_id=cluster_id,
                    taker=taker,
                    amount=held.amount,
                    assigned=held.assigned,
                    expires_at=expires_at,
                    payee=payee,
                )
            )
    return pledges


async def read_order(platform: Platform, order_id: int, block: At = "latest") -> Order:
    """Read a legal order. Raises ContractReverted if no order has this id."""
    enforcement = platform.contract("Enforcement")
    found = await enforcement.read("order", order_id, block=block)
    order = record_of(
        Order,
        found,
        order_id=order_id,
        kind=OrderKind(found.kind),
        status=OrderStatus(found.status),
        reference=found.reference_,
    )
    if order.status >= OrderStatus.EXECUTED or platform.deployment.is_before_0_9:
        return order
    agent, _ = await enforcement.read("officersOf", order_id, block=block)
    role = roles.over(roles.TRANSFER_AGENT, order.cluster_id)
    is_in_office = await platform.authority.has_role(role, agent, block=block)
    return order if is_in_office else replace(order, dismissed_agent=agent)


async def read_orders(platform: Platform) -> list[Order]:
    """List all legal orders, newest first."""
    count = await platform.contract("Enforcement").read("orderCount")
    return [await read_order(platform, order_id) for order_id in range(count, 0, -1)]


class OpenOrderReader:
    """Finds legal orders. An open one is not yet executed, cancelled or expired."""

    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        self._events: FollowedEvents | None = None
        if platform.deployment.find("Enforcement"):
            self._events = FollowedEvents.of(totals.legal_orders(platform))

    async def of(self, block: Block, owner: Address) -> list[Order]:
        """List the open legal orders against a wallet, oldest first."""
        return await self._open(block, lambda order: order.owner == owner)

    async def to(self, block: Block, receiver: Address) -> list[Order]:
        """List the open legal orders in favour of a wallet, oldest first."""
        return await self._open(block, lambda order: order.to == receiver)

    async def transfers(self, block: Block, cluster_id: int) -> list[Order]:
        """List a cluster's open forced transfers, oldest first."""
        wanted = cluster_id, OrderKind.FORCED_TRANSFER
        return await self._open(block, lambda order: (order.clusterId, order.kind) == wanted)

    async def in_cluster(self, block: Block, cluster_id: int) -> list[Order]:
        return await self._open(block, lambda order: order.clusterId == cluster_id)

    async def claimed_shares(self, block: Block, cluster_id: int, owner: Address) -> int:
        """Count the shares that a court may want frozen: those of a confirmed partial freeze, or of
        the open forced transfers against `owner` and the wallets that it has replaced."""
        wallets = (await self.recoveries(block)).wallets_of(cluster_id, owner)
        orders = await self.transfers(block, cluster_id)
        ordered = sum(order.amount for order in orders if order.owner in wallets)
        enforcement = self._platform.contract("Enforcement")
        freeze = await enforcement.read("freezeOf", cluster_id, owner, block=block.number)
        confirmed: int = freeze.confirmedAmount if freeze.confirmedAmount < WHOLE else 0
        return min(max(confirmed, ordered), int(freeze.amount))

    @cached(BLOCKS_KEPT)
    async def lost_wallets(self, block: Block) -> set[Address]:
        """Find the wallets that any cluster has recovered, or is recovering."""
        running = await self._open(block, lambda order: order.kind == OrderKind.RECOVERY)
        return {order.owner for order in (*running, *await self.executed_recoveries(block))}

    @cached(BLOCKS_KEPT)
    async def recoveries(self, block: Block) -> Recoveries:
        """Read which wallets have replaced lost ones."""
        executed = await self.executed_recoveries(block)
        return Recoveries(
            Replacement(order.cluster_id, order.owner, order.to) for order in executed
        )

    @cached(BLOCKS_KEPT)
    async def executed_recoveries(self, block: Block, since: int = 0) -> list[Order]:
        """List the executed recoveries whose time for execution lasted beyond Unix time `since`."""
        orders = await self._read(
            block, lambda order: order.kind == OrderKind.RECOVERY and order.expiresAt > since
        )
        return [order for order in orders if order.status is OrderStatus.EXECUTED]

    async def _open(self, block: Block, is_wanted: Callable[[Any], bool]) -> list[Order]:
        orders = await self._read(
            block, lambda order: is_wanted(order) and block.time < order.expiresAt
        )
        return [order for order in orders if order.status < OrderStatus.EXECUTED]

    async def _read(self, block: Block, is_wanted: Callable[[Any], bool]) -> list[Order]:
        """Read the present state of the orders that were wanted as proposed."""
        proposed = (event.fields for event in await self._proposed(block))
        ids = [fields["orderId"] for fields in proposed if is_wanted(fields["order"])]
        read = partial(read_order, self._platform, block=block.number)
        return await map_concurrently(read, ids, _PARALLEL)

    @cached(BLOCKS_KEPT)
    async def _proposed(self, block: Block) -> list[DecodedEvent]:
        if self._events is None:
            return []
        count = await self._platform.contract("Enforcement").read("orderCount", block=block.number)
        return await self._events.until(block.number) if count else []
