"""Plans the transactions that claim a holder's income or change the holder's payee."""

import asyncio
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.abi import decode_revert
from rackstream.chain.contracts import At, CapitalProceeds, ClusterShare, HolderDesk, Stablecoin
from rackstream.chain.explain import explain
from rackstream.chain.plan import NEXT_BLOCK, Plan, Step
from rackstream.chain.platform import Platform
from rackstream.chain.views import EARNED_SCALE, Log
from rackstream.domain.errors import (
    ContractReverted,
    OutOfRange,
    TransactionRefused,
    UndecodableAnswer,
    UnknownCluster,
)
from rackstream.domain.formatting import CENT, dollars, exact_dollars, price, short
from rackstream.domain.types import Address, ClusterId
from rackstream.own.income.messages import NOTHING_TO_CLAIM
from rackstream.own.platform.messages import is_blacklisting
from rackstream.own.shares.lost_payees import require_not_lost, require_safe_payee
from rackstream.own.shares.reader import OpenOrderReader

MAX_CLAIMS: Final = 32
"""The maximum number of clusters claimed in one transaction. It is half of HolderDesk's limit."""

MAX_CLUSTERS: Final = 1_000
"""The maximum number of clusters in one request."""

_PARALLEL_CLAIMS: Final = 4
"""The number of claims simulated concurrently. Each needs a request of its own."""

_PARALLEL_CALLS: Final = 256
_NOTHING: Final = "ClusterShare_NothingToClaim"
_BLOCKED: Final = "The stablecoin’s issuer has blocked the address that would be paid."
_SET_PAYEE: Final = (
    "If the recipient is blocked, the holder can set another payee for each cluster: use “Pay to"
    " another address” on the portfolio’s web page, or call the share’s setPayee."
)


@dataclass(frozen=True, slots=True)
class Claims:
    """The steps that pay out an owner's income, and the clusters that refuse to pay."""

    steps: Sequence[Step]
    refusals: Mapping[ClusterId, ContractReverted]
    postponed: int
    """The number of clusters that have income to claim, but did not fit into this claim."""
    usd6: int
    payees: set[Address]


async def find_claims(
    platform: Platform,
    owner: Address,
    shares: Mapping[ClusterId, ClusterShare],
    *,
    limit: int | None = None,
    block: At = NEXT_BLOCK,
) -> Claims:
    """Plan the claims of `owner`'s income, with up to MAX_CLAIMS clusters in each step.

    If `limit` is set, claim from at most that many clusters: those that owe the most.
    """

    async def simulate(cluster_id: ClusterId) -> int | ContractReverted:
        try:
            return await shares[cluster_id].would_claim(owner, block=block)
        except ContractReverted as refusal:
            return refusal

    amounts = await map_concurrently(
        lambda share: share.claimable_usd6(owner, block=block), shares.values(), _PARALLEL_CALLS
    )
    earned = {cluster_id: usd6 for cluster_id, usd6 in zip(shares, amounts, strict=True) if usd6}
    waiting = sorted(earned, key=earned.__getitem__, reverse=True)
    due: dict[ClusterId, int] = {}
    refusals: dict[ClusterId, ContractReverted] = {}
    max_clusters = limit or len(earned)
    while waiting and len(due) < max_clusters:
        room = max_clusters - len(due)
        tried = waiting[:room]
        waiting = waiting[room:]
        answers = await map_concurrently(simulate, tried, _PARALLEL_CLAIMS)
        for cluster_id, answer in zip(tried, answers, strict=True):
            if isinstance(answer, int):
                due[cluster_id] = answer
            elif answer.name != _NOTHING:
                refusals[cluster_id] = answer
    steps = []
    all_payees: set[Address] = set()
    for first in range(0, len(due), MAX_CLAIMS):
        chosen = sorted(due)[first : first + MAX_CLAIMS]
        payees = await asyncio.gather(*(shares[number].payee_of(owner) for number in chosen))
        all_payees.update(payees)
        verb = "pays" if len(chosen) == 1 else "pay"
        text = _paid(verb, {number: due[number] for number in chosen}, set(payees))
        if len(chosen) == 1:
            steps.append(shares[chosen[0]].step("claimFor", owner, text=text))
        else:
            steps.append(platform.get(HolderDesk).step("claimMany", owner, chosen, text=text))
    return Claims(
        steps, refusals, postponed=len(waiting), usd6=sum(due.values()), payees=all_payees
    )


async def plan_assigned_claims(
    platform: Platform,
    sender: Address,
    owner: Address,
    payee: Address,
    shares: Mapping[ClusterId, ClusterShare],
) -> Plan:
    """Plan to pay `payee` the income that `owner` has assigned to it. Raises Conflict if the money
    would go to a lost wallet."""
    orders = OpenOrderReader(platform)
    block = await platform.client.scanned_head()
    lost = await orders.lost_wallets(block)
    recoveries = await orders.recoveries(block)
    steps = []
    for cluster_id, share in shares.items():
        interest = await share.interest_state(owner, payee, block=NEXT_BLOCK)
        if usd6 := interest.earned // EARNED_SCALE:
            recipient = recoveries.current(cluster_id, payee)
            require_not_lost(sender, lost & {recipient})
            text = _paid("pays", {cluster_id: usd6}, [recipient])
            steps.append(share.step("claimAssigned", owner, payee, text=text))
    return Plan(steps, is_independent=len(steps) > 1)


async def plan_proceeds_claim(
    platform: Platform, sender: Address, cluster_id: int, owner: Address
) -> Plan:
    await platform.cluster(cluster_id)
    capital = platform.get(CapitalProceeds)
    usd6 = await capital.read("claimableCapitalUsd6", cluster_id, owner)
    if not usd6:
        return Plan(note=f"{owner} has no proceeds to claim from cluster {cluster_id}")
    await require_safe_payee(platform, sender, cluster_id, owner)
    text = f"Pay out {price(usd6)} of cluster {cluster_id}’s proceeds for {owner}."
    skip_on = "CapitalProceeds_NothingToClaim"
    return Plan.of(capital.step("claimCapital", cluster_id, owner, text=text, skip_on=skip_on))


async def plan_payee(
    platform: Platform, owner: Address, cluster_id: ClusterId, payee: Address
) -> Plan:
    """Plan to change the address that receives `owner`'s claims in a cluster.

    Raises UnknownCluster, or TransactionRefused if `payee` cannot be paid or `owner` cannot act.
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
    if payee in {platform.deployment.stablecoin, *(record.address for record in records)}:
        raise TransactionRefused(
            "This address is a contract of the platform, so income paid to it would be lost."
            " Choose another address.",
            value=payee,
        )
    data = share.encode_set_payee(payee)
    try:
        await platform.client.call(share.address, data, sender=owner)
    except ContractReverted as refusal:
        raise TransactionRefused(explain(refusal).sentence, value=payee) from refusal
    text = f"Later claims in cluster {cluster_id} are paid to {payee}."
    term = (
        "This address gets all your money from this cluster: income, the proceeds of a"
        " sale, refunds, and the repayments of loans that you made to it."
    )
    return Plan.of(Step(share.address, data, text), terms=[] if payee == owner else [term])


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
    skipped = skipped_claims(platform, logs)
    words = [_paid("paid", paid, payees)] if paid else ["Nothing was paid."]
    if skipped:
        words.append(cannot_pay(skipped))
    elif not paid:
        words.append("The income had been claimed before.")
    return " ".join(words)


def skipped_claims(platform: Platform, logs: Sequence[Log]) -> dict[ClusterId, ContractReverted]:
    """Find the clusters that a multi-cluster claim skipped, with their revert reasons."""
    if "HolderDesk" not in platform.deployment.contracts:
        return {}
    return {
        event.fields["clusterId"]: decode_revert(event.fields["reason"])
        for event in platform.get(HolderDesk).decode_logs(logs)
        if event.name == "ClaimSkipped"
    }


async def why_nothing(owner: Address, shares: Iterable[ClusterShare]) -> str:
    """Explain why an owner has no income to claim."""
    successors = await asyncio.gather(*(share.successor_of(owner) for share in shares))
    successor = next(filter(None, successors), None)
    return NOTHING_TO_CLAIM if successor is None else _recovered(successor)


async def all_shares(platform: Platform) -> dict[ClusterId, ClusterShare]:
    registry = platform.registry
    ids = [ClusterId(number + 1) for number in range(await registry.cluster_count())]
    clusters = await map_concurrently(registry.cluster, ids, _PARALLEL_CALLS)
    return {
        cluster_id: ClusterShare(platform.client, cluster.share)
        for cluster_id, cluster in zip(ids, clusters, strict=True)
        if cluster.share is not None
    }


async def shares_of(
    platform: Platform, cluster_ids: Sequence[ClusterId]
) -> dict[ClusterId, ClusterShare]:
    if not 0 < len(cluster_ids) <= MAX_CLUSTERS:
        raise OutOfRange("clusters", len(cluster_ids), 1, MAX_CLUSTERS)
    registry = platform.registry

    async def share_of(cluster_id: ClusterId) -> ClusterShare:
        try:
            address = (await registry.cluster(cluster_id)).share
        except ContractReverted as error:
            raise UnknownCluster(cluster_id) from error
        if address is None:
            raise UnknownCluster(cluster_id)
        return ClusterShare(platform.client, address)

    shares = await asyncio.gather(*map(share_of, cluster_ids))
    return dict(zip(cluster_ids, shares, strict=True))


async def _is_blacklisted(platform: Platform, account: Address) -> bool:
    """Whether the stablecoin's issuer has blocked an account. False if there is no blocklist."""
    if platform.deployment.stablecoin is not None:
        with suppress(ContractReverted, UndecodableAnswer):
            return await Stablecoin(platform.client, platform.deployment.stablecoin).is_blacklisted(
                account
            )
    return False


def _paid(verb: str, amounts: Mapping[ClusterId, int], payees: Collection[Address]) -> str:
    usd6 = sum(amounts.values())
    amount = dollars(usd6) if usd6 >= CENT else exact_dollars(usd6)
    source = f"{len(amounts)} clusters" if len(amounts) > 1 else f"Cluster {min(amounts)}"
    to = short(min(payees)) if len(payees) == 1 else f"{len(payees)} addresses"
    return f"{source} {verb} {amount} to {to}."


def cannot_pay(refusals: Mapping[ClusterId, ContractReverted]) -> str:
    sentences = [
        f"Cluster {cluster_id} cannot pay now. {explain(refusal).sentence}"
        for cluster_id, refusal in refusals.items()
    ]
    if any(map(is_blacklisting, refusals.values())):
        sentences.append(_SET_PAYEE)
    return " ".join(sentences)


def _recovered(successor: Address) -> str:
    return f"This wallet was lost and replaced: all that it had is now at {successor}."
