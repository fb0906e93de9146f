"""Recomputes every holder's shares and income from the shares' events, and compares them with the
share contracts' own answers.

The income must agree to the last fraction of a unit. A difference therefore shows a missing event
or a changed figure, however small.
"""

import asyncio
from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, field
from typing import Final

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts import ClusterShare, Contract
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.revenue.stream.earned_income import INDEX_BITS, is_stream_end
from rackstream.domain.revenue.stream.share_replay import LEDGER_EVENTS, ShareReplay
from rackstream.domain.revenue.stream.stream_attribution import Earner
from rackstream.domain.types import Address, ClusterId
from rackstream.oracle.audit.checks.cash import check_cash
from rackstream.oracle.audit.checks.event_stream import EventStream, TimedEvent
from rackstream.oracle.audit.checks.finding import AuditFinding, Line, Outcome, Place, Section, Unit

_PARALLEL: Final = 8

_MINING_SECONDS: Final = 0.5
"""The delay before a figure that differs is read again. The difference may be false: while Anvil
mines a block, it can answer with the old block's state and the new block's time."""

_GROUP: Final = 500
"""The number of holders that are checked together. Findings are yielded after each group."""


@dataclass(slots=True)
class _Share:
    """A share token's state, rebuilt from events. `places` has each account's last transaction."""

    cluster_id: ClusterId
    contract: ClusterShare
    replay: ShareReplay = field(default_factory=ShareReplay)
    funded_usd6: int = 0
    wrong_end_count: int = 0
    places: dict[Earner, Place] = field(default_factory=dict)


class HolderCheck:
    """Checks the holders of the shares of `clusters` up to block `to`."""

    def __init__(self, platform: Platform, clusters: Sequence[ClusterId], to: Block) -> None:
        self._platform = platform
        self._client = platform.client
        self._clusters = clusters
        self._to = to
        self._registry = platform.registry
        self._start = platform.block_of("ClusterRegistry")

    async def findings(self) -> AsyncIterator[AuditFinding]:
        """Yield findings for each share contract and holder. Raises Unavailable or ChainError."""
        shares: dict[Address, _Share] = {}
        for cluster_id in self._clusters:
            cluster = await self._registry.cluster(cluster_id, block=self._to.number)
            if cluster.share is not None:
                contract = ClusterShare(self._client, cluster.share)
                shares[cluster.share] = _Share(cluster_id, contract)
        events = sorted(LEDGER_EVENTS)
        wanted: dict[Contract, Sequence[str]] = {
            share.contract: events for share in shares.values()
        }
        async for event in EventStream(self._client, wanted, self._start, self._to.number):
            _apply(shares[event.address], event)
        for share in shares.values():
            yield await self._share(share)
            yield await self._cash(share)
            earners = list(share.places)
            for start in range(0, len(earners), _GROUP):
                for finding in await self._group(share, earners[start : start + _GROUP]):
                    yield finding

    async def _group(self, share: _Share, earners: Sequence[Earner]) -> list[AuditFinding]:
        """Compare these accounts with the contract. If an account differs, read it once more."""
        found = await map_concurrently(
            lambda earner: self._earner(share, earner), earners, _PARALLEL
        )
        different = [at for at, finding in enumerate(found) if finding.outcome is Outcome.DIFFERS]
        if different:
            await asyncio.sleep(_MINING_SECONDS)
        for at in different:
            found[at] = await self._earner(share, earners[at])
        return found

    async def _share(self, share: _Share) -> AuditFinding:
        block = self._to.number
        stream = await share.contract.stream_state(block=block)
        return AuditFinding(
            Section.HOLDERS,
            f"cluster {share.cluster_id}, all holders",
            Place(block),
            [
                Line(
                    "shares",
                    share.replay.stream.supply,
                    await share.contract.total_supply(block=block),
                    Unit.SHARES,
                ),
                Line("income", share.funded_usd6, stream.funded_usd6),
                Line("payments with a wrong end", 0, share.wrong_end_count, Unit.NUMBER),
            ],
        )

    async def _cash(self, share: _Share) -> AuditFinding:
        paid_usd6 = sum(account.claimed_usd6 for account in share.replay.accounts.values())
        return await check_cash(
            self._platform,
            Section.HOLDERS,
            f"cluster {share.cluster_id}, income that is not paid out yet",
            holder=share.contract.address,
            owed_usd6=share.funded_usd6 - paid_usd6,
            block=self._to.number,
        )

    async def _earner(self, share: _Share, earner: Earner) -> AuditFinding:
        """Compare an account's replayed shares and income with the contract's figures."""
        block = self._to.number
        contract = share.contract
        account = share.replay.accounts[earner]
        if earner.payee is None:
            state = await contract.account_state(earner.owner, block=block)
            subject = f"cluster {share.cluster_id}, holder {earner.owner}"
            shares = state.balance
            claimed = state.claimed_usd6
            unclaimed = state.earned
            held = Line("shares", account.balance, shares, Unit.SHARES)
        else:
            interest = await contract.interest_state(earner.owner, earner.payee, block=block)
            subject = (
                f"cluster {share.cluster_id}, income that {earner.owner} assigned to {earner.payee}"
            )
            shares = interest.units
            claimed = interest.claimed_usd6
            unclaimed = interest.earned
            held = Line("assigned shares", account.income.units, shares, Unit.SHARES)
        computed = account.earned(share.replay.stream.at(self._to.time))
        lines = [
            held,
            Line("paid out", account.claimed_usd6, claimed),
            Line("to be claimed", computed >> INDEX_BITS, unclaimed >> INDEX_BITS),
        ]
        if computed != unclaimed:
            lines.append(Line("to be claimed, in 2⁻⁷² units", computed, unclaimed, Unit.NUMBER))
        return AuditFinding(Section.HOLDERS, subject, share.places[earner], lines)


def _apply(share: _Share, timed: TimedEvent) -> None:
    fields = timed.event.fields
    share.replay.apply(timed.name, fields, timed.time)
    if timed.name == "StreamFunded":
        share.funded_usd6 += fields["amountUsd6"]
        share.wrong_end_count += not is_stream_end(share.replay.stream.checkpoint, fields["endsAt"])
    _, changed = share.replay.take_changes()
    for earner in changed:
        share.places[earner] = timed.place
