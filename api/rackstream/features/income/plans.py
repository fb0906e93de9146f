"""Plans a holder's claims and changes of the payee."""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Final

from rackstream.chain.abi import decode_revert
from rackstream.chain.contracts import ClusterRegistry, ClusterShare, HolderDesk, Stablecoin
from rackstream.chain.explain import explain
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.views import Log
from rackstream.concurrency import map_concurrently
from rackstream.errors import (
    ContractReverted,
    OutOfRange,
    TransactionRefused,
    UndecodableAnswer,
    UnknownCluster,
)
from rackstream.features.income.messages import NOTHING_TO_CLAIM
from rackstream.formatting import dollars, exact_dollars, short
from rackstream.types import Address, ClusterId

MAX_CLAIMS: Final = 32
"""Clusters claimed in one transaction. The limit of HolderDesk is twice as high."""

MAX_CLUSTERS: Final = 1_000
"""Clusters in one request."""

_PARALLEL_CLAIMS: Final = 4
"""Simulated claims at a time. Each is a request of its own."""

_CENT: Final = 10_000
_NOTHING: Final = "ClusterShare_NothingToClaim"
_BLOCKED: Final = "The stablecoin’s issuer has blocked the address that would be paid."


async def plan_claim(platform: Platform, owner: Address, cluster_ids: Sequence[ClusterId]) -> Plan:
    """A claim of `owner`'s income in these clusters, at most MAX_CLAIMS: the largest amounts.
    Those that cannot pay are left out.

    Raises TransactionRefused if none can pay, UnknownCluster.
    """
    shares = await shares_of(platform, cluster_ids)
    amounts = await asyncio.gather(*(one.claimable_usd6(owner) for one in shares.values()))
    earned = {one: usd6 for one, usd6 in zip(shares, amounts, strict=True) if usd6}
    waiting = sorted(earned, key=earned.__getitem__, reverse=True)
    due: dict[ClusterId, int] = {}
    refusals: dict[ClusterId, ContractReverted] = {}
    while waiting and len(due) < MAX_CLAIMS:
        room = MAX_CLAIMS - len(due)
        tried, waiting = waiting[:room], waiting[room:]
        answers = await map_concurrently(
            lambda one: _would_claim(shares[one], owner), tried, _PARALLEL_CLAIMS
        )
        for cluster_id, answer in zip(tried, answers, strict=True):
            if isinstance(answer, int):
                due[cluster_id] = answer
            elif answer.name != _NOTHING:
                refusals[cluster_id] = answer
    if not due:
        raise TransactionRefused(
            _cannot_pay(refusals) or await _why_nothing(owner, shares.values()),
            value=owner,
        )
    chosen = sorted(due)
    payees = await asyncio.gather(*(shares[one].payee_of(owner) for one in chosen))
    text = _paid("pays" if len(chosen) == 1 else "pay", due, set(payees))
    if waiting:
        text += f" Claim again for the other {len(waiting)}."
    if refusals:
        text += f" {_cannot_pay(refusals)}"
    if len(chosen) == 1:
        share = shares[chosen[0]]
        return Plan.of(Step(share.address, share.encode_claim_for(owner), text))
    desk = HolderDesk(platform.client, platform.deployment.address_of("HolderDesk"))
    return Plan.of(Step(desk.address, desk.encode_claim_many(owner, chosen), text))


async def plan_payee(
    platform: Platform, owner: Address, cluster_id: ClusterId, payee: Address
) -> Plan:
    """A change of the address that `owner`'s claims in a cluster are paid to.

    Raises TransactionRefused if `payee` cannot be paid or `owner` has no say, UnknownCluster.
    """
    share = (await shares_of(platform, [cluster_id]))[cluster_id]
    successor, is_blocked = await asyncio.gather(
        share.successor_of(owner), _is_blacklisted(platform, payee)
    )
    if successor is not None:
        raise TransactionRefused(_recovered(successor), value=owner)
    if is_blocked:
        raise TransactionRefused(_BLOCKED, value=payee)
    records = [*platform.deployment.singletons.values(), *platform.deployment.shares.values()]
    if payee in {platform.deployment.stablecoin, *(one.address for one in records)}:
        raise TransactionRefused(
            "This is a contract of the platform: what is paid to it is lost."
            " Choose another address.",
            value=payee,
        )
    data = share.encode_set_payee(payee)
    try:
        await platform.client.call(share.address, data, sender=owner)
    except ContractReverted as refusal:
        raise TransactionRefused(explain(refusal).sentence, value=payee) from refusal
    text = f"Later claims in cluster {cluster_id} are paid to {payee}."
    return Plan.of(Step(share.address, data, text))


def describe_outcome(
    platform: Platform, owner: Address, logs: Sequence[Log], shares: dict[ClusterId, ClusterShare]
) -> str:
    paid: dict[ClusterId, int] = {}
    payees: set[Address] = set()
    changes = ""
    for cluster_id, share in shares.items():
        for event in share.decode_logs(logs):
            if event.fields.get("owner") != owner:
                continue
            if event.name == "IncomeClaimed":
                paid[cluster_id] = event.fields["amountUsd6"]
                payees.add(event.fields["payee"])
            elif event.name == "PayeeChanged":
                changes += f"Claims in cluster {cluster_id} now go to {event.fields['payee']}."
    if changes:
        return changes
    skipped: dict[ClusterId, ContractReverted] = {}
    if "HolderDesk" in platform.deployment.contracts:
        desk = HolderDesk(platform.client, platform.deployment.address_of("HolderDesk"))
        skipped = {
            event.fields["clusterId"]: decode_revert(event.fields["reason"])
            for event in desk.decode_logs(logs)
            if event.name == "ClaimSkipped"
        }
    words = [_paid("paid", paid, payees)] if paid else ["Nothing was paid."]
    if skipped:
        words.append(_cannot_pay(skipped))
    elif not paid:
        words.append("The income had been claimed before.")
    return " ".join(words)


async def _why_nothing(owner: Address, shares: Iterable[ClusterShare]) -> str:
    successors = await asyncio.gather(*(share.successor_of(owner) for share in shares))
    successor = next((one for one in successors if one is not None), None)
    return NOTHING_TO_CLAIM if successor is None else _recovered(successor)


async def shares_of(
    platform: Platform, cluster_ids: Sequence[ClusterId]
) -> dict[ClusterId, ClusterShare]:
    if not 0 < len(cluster_ids) <= MAX_CLUSTERS:
        raise OutOfRange("clusters", len(cluster_ids), 1, MAX_CLUSTERS)
    registry = ClusterRegistry(platform.client, platform.deployment.address_of("ClusterRegistry"))

    async def share_of(cluster_id: ClusterId) -> ClusterShare:
        try:
            address = (await registry.cluster(cluster_id)).share
        except ContractReverted as error:
            raise UnknownCluster(cluster_id) from error
        if address is None:
            raise UnknownCluster(cluster_id)
        return ClusterShare(platform.client, address)

    shares = await asyncio.gather(*(share_of(one) for one in cluster_ids))
    return dict(zip(cluster_ids, shares, strict=True))


async def _is_blacklisted(platform: Platform, account: Address) -> bool:
    """Whether the stablecoin's issuer has blocked an account. Not every stablecoin can."""
    if platform.deployment.stablecoin is not None:
        with suppress(ContractReverted, UndecodableAnswer):
            return await Stablecoin(platform.client, platform.deployment.stablecoin).is_blacklisted(
                account
            )
    return False


async def _would_claim(share: ClusterShare, owner: Address) -> int | ContractReverted:
    """What a claim would pay now, or the contract's error."""
    try:
        return await share.would_claim(owner)
    except ContractReverted as refusal:
        return refusal


def _paid(verb: str, amounts: Mapping[ClusterId, int], payees: Collection[Address]) -> str:
    usd6 = sum(amounts.values())
    amount = dollars(usd6) if usd6 >= _CENT else exact_dollars(usd6)
    source = f"{len(amounts)} clusters" if len(amounts) > 1 else f"Cluster {min(amounts)}"
    to = short(min(payees)) if len(payees) == 1 else f"{len(payees)} addresses"
    return f"{source} {verb} {amount} to {to}."


def _cannot_pay(refusals: Mapping[ClusterId, ContractReverted]) -> str:
    return " ".join(
        f"Cluster {cluster_id} cannot pay now. {explain(refusal).sentence}"
        for cluster_id, refusal in refusals.items()
    )


def _recovered(successor: Address) -> str:
    return f"This wallet was lost and replaced: all that it had is now at {successor}."
