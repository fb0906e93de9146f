"""Plans to issue shares to any number of wallets. Amounts are in millionths of a share."""

from collections import Counter
from collections.abc import Mapping
from dataclasses import replace
from itertools import chain, islice
from typing import Final

from rackstream.chain.batches import in_batches, read_each, read_together
from rackstream.chain.contracts import ZERO_ADDRESS, ClusterShare
from rackstream.chain.plan import NEXT_BLOCK, Plan, rechecked
from rackstream.chain.platform import Platform
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import Conflict, ContractReverted
from rackstream.domain.formatting import abridged, counted, share_count, shares
from rackstream.domain.terms import Risk, grave_risk
from rackstream.domain.types import Address
from rackstream.own.shares import messages, reader
from rackstream.own.shares.contract import HoldingRefusal
from rackstream.own.shares.lost_payees import require_reachable
from rackstream.own.shares.wallet_lists import BadRows

BATCH: Final = 100
"""The most wallets in one transaction."""

_WALLET_GAS: Final = 55_000
_MAX_LISTED: Final = 100
_LISTED_OF_MANY: Final = 10


@rechecked
async def issue(
    platform: Platform,
    issuer: Address,
    cluster_id: int,
    allocations: Mapping[Address, int],
    rows: Mapping[Address, int] | None = None,
) -> Plan:
    """Plan to issue shares until each wallet has received its allocation.

    Allocations are totals, so the same list can be used again, even with more wallets or higher
    numbers. Raises Conflict if a wallet already got more, since issued shares cannot be recalled.
    With the `rows` of a file, one error lists all wallets that cannot get their shares.
    """
    issued = await reader.read_issued(platform, cluster_id)
    bad = BadRows()
    missing: dict[Address, int] = {}
    for wallet, allocation in allocations.items():
        if issued[wallet] < allocation:
            missing[wallet] = allocation - issued[wallet]
        elif issued[wallet] > allocation:
            message = (
                f"{wallet} already received {share_count(issued[wallet])} of cluster {cluster_id},"
                f" more than its allocation of {shares(allocation)}. Give its new total, including"
                " the shares already issued"
            )
            if rows is None:
                raise Conflict(message, value=allocation, limit=issued[wallet])
            bad.refuse(rows[wallet], message)
    share = await platform.share(cluster_id)
    if rows is not None:
        for wallet, reason in (await _refusals(platform, share, missing)).items():
            bad.refuse(rows[wallet], reason)
        bad.require_none()
    if not missing:
        return Plan(
            note=f"nothing to issue: all allocations ({len(allocations)}) are already issued"
        )
    steps = []
    for wallets in in_batches(list(missing), BATCH):
        amounts = [missing[wallet] for wallet in wallets]
        text = (
            f"Issue {share_count(sum(amounts))} of cluster {cluster_id} to"
            f" {counted(len(wallets), 'wallet')}."
        )
        step = share.step("issue", wallets, amounts, text=text)
        steps.append(replace(step, gas=_WALLET_GAS * len(wallets)))
    if len(steps) > 1:
        await _require_authorised(platform, cluster_id, sum(missing.values()))
    await _require_no_replaced_wallet(platform, issued, allocations)
    await require_reachable(platform, issuer, *missing)
    terms = [
        *_earlier_terms(allocations, issued),
        *(_unlisted_warnings(issued, allocations) if rows is not None else ()),
        *issue_terms(missing),
    ]
    return Plan(steps, terms)


async def require_funding(platform: Platform, cluster_id: int) -> None:
    """Point to the market once it is too late to issue shares, whoever asks."""
    status = (await platform.cluster(cluster_id)).status
    if status in (ClusterStatus.LIVE, ClusterStatus.SUSPENDED):
        raise Conflict(
            f"cluster {cluster_id} has gone live, so it gets no new shares. To sell your own shares"
            f" to a list of investors, run `rackstream trade sell-list {cluster_id} FILE --price"
            " DOLLARS`",
            value=cluster_id,
        )


def _earlier_terms(allocations: Mapping[Address, int], issued: Counter[Address]) -> list[str]:
    """Say how much of the allocations is left out, because it was issued before."""
    served = [wallet for wallet in allocations if issued[wallet]]
    if not served:
        return []
    in_full = sum(issued[wallet] == allocations[wallet] for wallet in served)
    return [
        f"Already issued: {shares(sum(issued[wallet] for wallet in served))} of these"
        f" {share_count(sum(allocations.values()))}, to {counted(in_full, 'wallet')} in full and"
        f" {len(served) - in_full:,} in part. Each number is a wallet’s total, so for a further"
        " purchase, add its earlier shares."
    ]


async def _require_no_replaced_wallet(
    platform: Platform, issued: Counter[Address], listed: Mapping[Address, int]
) -> None:
    """Raise Conflict if a receiver's investor got shares in a wallet that is not listed. The
    receiver has probably replaced that wallet."""
    if issued.keys() <= listed.keys():
        return
    identity = platform.identity
    receivers = [wallet for wallet, total in listed.items() if total > issued[wallet]]
    known = await read_each(identity, "attestationOf", of=receivers, block="latest")
    investors = {known[wallet].investorId: wallet for wallet in receivers}
    wallets = await read_each(identity, "walletsOf", of=investors, block="latest")
    repeats = [
        f"the investor of {receiver} already got {share_count(issued[other])} in {other}."
        for investor, receiver in investors.items()
        for other in wallets[investor]
        if issued[other] and other not in listed
    ]
    if repeats:
        raise Conflict(
            f"{' Also, '.join(abridged(repeats))} If the new wallet replaces the old one, keep the"
            " allocation in the old one, and let the investor move the shares with `rackstream"
            " share transfer`. If the investor is due both allocations, name both wallets in one"
            " list",
            value=len(repeats),
        )


def _unlisted_warnings(issued: Counter[Address], listed: Mapping[Address, int]) -> list[Risk]:
    unlisted = {wallet: units for wallet, units in issued.items() if wallet not in listed}
    if not unlisted:
        return []
    named = abridged([f"{wallet} ({shares(units)})" for wallet, units in unlisted.items()])
    return [
        grave_risk(
            f"the list lacks {counted(len(unlisted), 'wallet')} that already got"
            f" {share_count(sum(unlisted.values()))}: {', '.join(named)}."
            " These shares exist in addition to the list’s, even if they have changed hands."
        )
    ]


def issue_terms(amounts: Mapping[Address, int]) -> list[str]:
    is_long = len(amounts) > _MAX_LISTED
    listed = islice(amounts.items(), _LISTED_OF_MANY if is_long else None)
    terms = [f"{wallet} receives {share_count(amount)}." for wallet, amount in listed]
    if is_long:
        terms.append(
            f"With the rest of the list, {len(amounts):,} wallets receive"
            f" {share_count(sum(amounts.values()))}. The largest allocation is"
            f" {shares(max(amounts.values()))}."
        )
    return [*terms, "Issued shares cannot be taken back."]


async def _require_authorised(platform: Platform, cluster_id: int, amount: int) -> None:
    """Check the whole list, since the contract would refuse only a later batch."""
    supply = await (await platform.share(cluster_id)).total_supply()
    left = (await platform.cluster(cluster_id)).authorised_shares - supply
    if amount > left:
        raise ContractReverted("ClusterShare_OverAuthorised", {"amount": amount, "limit": left})


async def _refusals(
    platform: Platform, share: ClusterShare, amounts: Mapping[Address, int]
) -> dict[Address, str]:
    """Ask the holding rules about each wallet, as if the wallets before it had their shares."""
    identity = platform.identity
    attestations = await read_each(identity, "attestationOf", of=amounts, block="latest")
    balances = await read_each(share, "balanceOf", of=amounts, block="latest")
    investors = {wallet: attestation.investorId for wallet, attestation in attestations.items()}
    totals = Counter[bytes]()
    reads = []
    for wallet, investor in investors.items():
        totals[investor] += amounts[wallet]
        move = ZERO_ADDRESS, wallet, totals[investor], 0, balances[wallet]
        reads.append((identity, "refusalOf", share.address, *move))
    answers = await read_together(platform.client, reads, NEXT_BLOCK)
    refusals = {
        wallet: messages.issue_refusal(wallet, HoldingRefusal(refusal), limit)
        for wallet, (refusal, limit) in zip(amounts, answers, strict=True)
        if refusal
    }
    accepted = {wallet: investors[wallet] for wallet in amounts if wallet not in refusals}
    return refusals | await beyond_max_holders(platform, share, accepted)


async def beyond_max_holders(
    platform: Platform, share: ClusterShare, investors: Mapping[Address, bytes]
) -> dict[Address, str]:
    """Return a refusal for each wallet that finds no place below the limit on holders, once the
    wallets before it have theirs. `investors` has each wallet's investor id."""
    identity = platform.identity
    limit = (await identity.read("limitsOf", share.address)).maxHolders
    if not limit:
        return {}
    wallets = await read_each(identity, "walletsOf", of=investors.values(), block="latest")
    balances = await read_each(share, "balanceOf", of=chain(*wallets.values()), block="latest")
    new = [investor for investor, own in wallets.items() if not any(map(balances.get, own))]
    places = max(limit - await identity.read("holdersOf", share.address), 0)
    beyond = set(new[places:])
    return {
        wallet: messages.issue_refusal(wallet, HoldingRefusal.TOO_MANY_HOLDERS, limit)
        for wallet, investor in investors.items()
        if investor in beyond
    }
