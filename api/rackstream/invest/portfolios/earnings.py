"""Computes what a holder had earned from a cluster's shares at any past time.

It replays the share's events, so it needs no archive node. The result is compared with the
contract's own figures, to detect a node that lacks old events.

The stream is replayed once for all holders. A holder's income then needs only its own events.
"""

from bisect import bisect_left, bisect_right
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from enum import StrEnum
from functools import cached_property
from typing import Final, NamedTuple, Self

from rackstream.base.concurrency import map_concurrently
from rackstream.chain.contracts import ClusterShare, DecodedEvent
from rackstream.chain.contracts.totals import IN_DOLLARS, MissingEvents
from rackstream.chain.event_reader import EventReader
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import NotFound
from rackstream.domain.revenue.stream.earned_income import INDEX_BITS, EarnedIncome, IncomeIndex
from rackstream.domain.revenue.stream.share_replay import LEDGER_EVENTS
from rackstream.domain.revenue.stream.stream_attribution import NOBODY
from rackstream.domain.types import Address, ClusterId
from rackstream.invest.share_loans.contract import ShareLoanId, ShareLoans
from rackstream.kit.caches import cached
from rackstream.own.shares.recoveries import Recoveries, Replacement

_PARALLEL: Final = 8
_WALLET_FIELDS: Final = ("from", "to", "owner", "payee")
_CHANGES_INCOME: Final = ("Transfer", "IncomeAssigned", "HolderRecovered")


class Source(StrEnum):
    """Where earned income comes from: the holder's own shares, income assigned by other owners, or
    the holder's shares that are pledged as loan collateral."""

    SHARES = "shares"
    ASSIGNED = "assigned"
    COLLATERAL = "collateral"


@dataclass(frozen=True, slots=True)
class HolderWallets:
    """The wallets whose income in one cluster belongs to the holder. `own` are the holder's
    wallets, and `collateral` are its loan wallets. Both include lost wallets that were replaced.
    `loans` are the holder's loans against these shares, by loan wallet."""

    own: set[Address]
    collateral: set[Address]
    loans: Mapping[Address, ShareLoanId]

    @property
    def family(self) -> set[Address]:
        return self.own | self.collateral


class StreamPosition(NamedTuple):
    """A share's stream at one moment. `per_unit` is one share unit's income so far, and `earned`
    that of all holders, both in 2⁻⁷² × 10⁻⁶ dollars."""

    per_unit: int
    supply: int
    earned: int
    funded_usd6: int
    unstreamed_usd6: int


class HolderPosition(NamedTuple):
    """The share units that earn for a holder at one moment, and the holder's income so far.
    `earned` is in 2⁻⁷² × 10⁻⁶ dollars. In `earned_usd6`, each source is rounded down."""

    units: int
    earned: int
    earned_usd6: int


class ShareLedger(EventReader):
    """The `events` of one share token up to the block `to`. Any number of holders can share it."""

    def __init__(
        self, platform: Platform, cluster_id: ClusterId, share: ClusterShare, to: Block
    ) -> None:
        super().__init__(platform.client)
        self._share_loans = platform.find(ShareLoans)
        self._cluster_id = cluster_id
        self._share = share
        self._to = to
        self.events: list[DecodedEvent] = []

    @classmethod
    async def read(
        cls, platform: Platform, cluster_id: ClusterId, share: ClusterShare, to: Block
    ) -> Self:
        ledger = cls(platform, cluster_id, share, to)
        start = platform.block_of("ClusterRegistry")
        ledger.events = await ledger._events(share, sorted(LEDGER_EVENTS), start, to.number)
        return ledger

    @cached_property
    def _by_wallet(self) -> dict[Address, list[DecodedEvent]]:
        found = defaultdict(list)
        for event in self.events:
            for name in event.fields.keys() & _WALLET_FIELDS:
                found[event.fields[name]].append(event)
        return dict(found)

    @cached_property
    def _recoveries(self) -> list[DecodedEvent]:
        return [event for event in self.events if event.name == "HolderRecovered"]

    @cached_property
    def receivers(self) -> set[Address]:
        """The wallets that ever received shares."""
        return {event.fields["to"] for event in self.events if event.name == "Transfer"} - {NOBODY}

    def events_of(self, wallets: Iterable[Address]) -> list[DecodedEvent]:
        """List the events that name one of these wallets, and all recoveries, oldest first."""
        own = (event for wallet in wallets for event in self._by_wallet.get(wallet, ()))
        found = {event.position: event for event in (*own, *self._recoveries)}
        return [found[position] for position in sorted(found)]

    def recoveries(self, before: DecodedEvent | None = None) -> Recoveries:
        """Return this cluster's recoveries: all, or those up to an event."""
        return Recoveries(
            Replacement(self._cluster_id, event.fields["lost"], event.fields["replacement"])
            for event in self._recoveries
            if before is None or event.position < before.position
        )

    async def wallets_of(self, holder: Address, lost: Iterable[Address] = ()) -> HolderWallets:
        """`lost` adds wallets that the holder has replaced in other clusters. Raises NotFound if
        the holder's wallet was lost and replaced in this one."""
        recoveries = self.recoveries()
        if (replacement := recoveries.current(self._cluster_id, holder)) != holder:
            raise NotFound(
                f"the wallet {holder} was lost, and its income has moved to {replacement}: use that"
                " address instead",
                value=holder,
                limit=replacement,
            )
        own = {*recoveries.wallets_of(self._cluster_id, holder), *lost}
        loans = {}
        if self._share_loans is not None:
            for borrower in sorted(own):
                loan = ShareLoanId(self._cluster_id, borrower)
                wallet = await self._share_loans.wallet_of(loan, block=self._to.number)
                if wallet in self.receivers:
                    loans[wallet] = loan
        # Early contract releases let a loan wallet replace a lost wallet, or be replaced.
        collateral = (recoveries.wallets_of(self._cluster_id, wallet) for wallet in loans)
        return HolderWallets(own, set[Address]().union(*collateral) - own, loans)

    async def earned(
        self, wallets: HolderWallets, midnights: Sequence[int]
    ) -> dict[Source, list[int]]:
        """Compute the total income up to each midnight, rounded down. The first midnight after the
        block gets the total so far, and later ones are left out. Raises MissingEvents."""
        history = await self._history(wallets, midnights)
        try:
            await self._compare(history, wallets)
        except MissingEvents:
            # While Anvil mines a block, calls at the previous block see the new block's time.
            await self._compare(history, wallets)
        return history.totals

    async def earned_again(
        self, wallets: HolderWallets, midnights: Sequence[int]
    ) -> dict[Source, list[int]]:
        """Like `earned`, for wallets that it has already checked. This reads no contract state."""
        return (await self._history(wallets, midnights)).totals

    async def holder_positions(
        self, wallets: HolderWallets, midnights: Sequence[int]
    ) -> list[HolderPosition]:
        """Like `earned_again`, but for all sources together, and with the shares that earn."""
        return (await self._history(wallets, midnights)).positions

    async def stream_position(self, midnight: int) -> StreamPosition:
        """Replay the stream up to a midnight, or up to the block if that is earlier."""
        return (await self._stream()).position(midnight, now=self._to.time)

    async def _history(self, wallets: HolderWallets, midnights: Sequence[int]) -> _History:
        history = _History(await self._stream(), wallets, midnights)
        own = [event for event in self.events_of(wallets.family) if event.name in _CHANGES_INCOME]
        for event, time in await self._dated(own):
            history.advance(time)
            history.apply(event)
        history.advance(self._to.time)
        history.finish()
        return history

    @cached(1)
    async def _stream(self) -> _Stream:
        """Replay the stream. A connection of the library continues its last replay."""
        changes = list(filter(_changes_stream, self.events))
        memory = self._client.memory
        replays = memory.replays if memory else {}
        key = _Stream, self._share.address
        stream: _Stream = replays.get(key, _Stream())
        if not stream.leads_up_to(changes):
            stream = _Stream()
        stream = stream.after(await self._dated(changes[len(stream.events) :]))
        replays[key] = stream
        return stream

    async def _dated(self, events: Sequence[DecodedEvent]) -> Iterator[tuple[DecodedEvent, int]]:
        return zip(events, await map_concurrently(self._time_of, events, _PARALLEL), strict=True)

    async def _compare(self, history: _History, wallets: HolderWallets) -> None:
        """Check the replayed income against the share contract's figures. Raises MissingEvents."""
        earned = dict.fromkeys(Source, 0)
        family = wallets.family
        events = self.events_of(family)
        cluster = f"cluster {self._cluster_id}"
        claimed_usd6 = 0
        for wallet in family:
            account = await self._share.account_state(wallet, block=self._to.number)
            source = Source.SHARES if wallet in wallets.own else Source.COLLATERAL
            earned[source] += (account.claimed_usd6 << INDEX_BITS) + account.earned
            claimed_usd6 += account.claimed_usd6
        interests = {
            (event.fields["owner"], event.fields["payee"])
            for event in events
            if event.name == "IncomeAssigned" and event.fields["payee"] in family
        }
        for owner, payee in interests:
            interest = await self._share.interest_state(owner, payee, block=self._to.number)
            earned[Source.ASSIGNED] += (interest.claimed_usd6 << INDEX_BITS) + interest.earned
        for source, reported in earned.items():
            computed = history.earned(source)
            if computed != reported:
                raise MissingEvents(
                    cluster,
                    "income",
                    computed >> INDEX_BITS,
                    reported >> INDEX_BITS,
                    show=IN_DOLLARS,
                )
        claims = (
            event
            for event in events
            if event.name == "IncomeClaimed" and event.fields["owner"] in family
        )
        if (listed_usd6 := sum(event.fields["amountUsd6"] for event in claims)) != claimed_usd6:
            raise MissingEvents(cluster, "claims", listed_usd6, claimed_usd6, show=IN_DOLLARS)


@dataclass(frozen=True)
class _Stream:
    """The income index at any past moment. It keeps the stream's state before the first of its
    `events`, and after each."""

    events: list[DecodedEvent] = field(default_factory=list)
    _times: list[int] = field(default_factory=list)
    _states: list[IncomeIndex] = field(default_factory=lambda: [IncomeIndex()])
    _all_holders: list[EarnedIncome] = field(default_factory=lambda: [EarnedIncome()])
    _funded_usd6: list[int] = field(default_factory=lambda: [0])

    def leads_up_to(self, changes: Sequence[DecodedEvent]) -> bool:
        """Whether `changes` begin with this stream's events. An event has its block's hash, so
        that is never so after a revert or a reorganisation."""
        return changes[: len(self.events)] == self.events

    def after(self, changes: Iterable[tuple[DecodedEvent, int]]) -> _Stream:
        """Return a copy that also has these later events, which come with their times."""
        stream = _Stream(*map(list, vars(self).values()))
        for event, time in changes:
            stream._apply(event, time)
        return stream

    def _apply(self, event: DecodedEvent, time: int) -> None:
        state = self._states[-1].copy()
        all_holders = replace(self._all_holders[-1])
        funded_usd6 = self._funded_usd6[-1]
        fields = event.fields
        if event.name == "StreamFunded":
            state.fund(time, fields["amountUsd6"], fields["endsAt"])
            funded_usd6 += fields["amountUsd6"]
        else:
            is_issue = fields["from"] == NOBODY
            units = fields["value"] if is_issue else -fields["value"]
            all_holders.change(state.at(time), units)
            state.change_supply(time, units)
        self.events.append(event)
        self._times.append(time)
        self._states.append(state)
        self._all_holders.append(all_holders)
        self._funded_usd6.append(funded_usd6)

    def position(self, second: int, *, now: int) -> StreamPosition:
        """Return the position at the start of a second, or at the end of `now` for a later one."""
        count = bisect_left(self._times, second)
        state = self._states[count]
        time = min(second, now)
        index = state.at(time)
        return StreamPosition(
            per_unit=index,
            supply=state.supply,
            earned=self._all_holders[count].until(index),
            funded_usd6=self._funded_usd6[count],
            unstreamed_usd6=state.unstreamed_down(time),
        )

    def at_start_of(self, second: int) -> int:
        return self._states[bisect_left(self._times, second)].at(second)

    def at_end_of(self, second: int) -> int:
        return self._states[bisect_right(self._times, second)].at(second)

    def before(self, event: DecodedEvent, time: int) -> int:
        count = bisect_left(self.events, event.position, key=lambda change: change.position)
        return self._states[count].at(time)


class _History:
    """Replays a share's events to compute a holder's daily income. Call `advance` before
    `apply`."""

    def __init__(self, stream: _Stream, wallets: HolderWallets, midnights: Sequence[int]) -> None:
        self._family = wallets.family
        self._sources = {
            **dict.fromkeys(wallets.own, Source.SHARES),
            **dict.fromkeys(wallets.collateral, Source.COLLATERAL),
        }
        self._midnights = midnights
        self._stream = stream
        self._now = 0
        self._incomes = {source: EarnedIncome() for source in Source}
        self.totals: dict[Source, list[int]] = {source: [] for source in Source}
        self.positions: list[HolderPosition] = []
        # Maps (owner, taker) to (payee, assigned units).
        self._assigned: dict[tuple[Address, Address], tuple[Address, int]] = {}

    def advance(self, to: int) -> None:
        """Record the cumulative income at each midnight up to the Unix time `to`."""
        noted = len(self.totals[Source.SHARES])
        for midnight in self._midnights[noted : bisect_right(self._midnights, to)]:
            self._note(self._stream.at_start_of(midnight))
        self._now = to

    def finish(self) -> None:
        """Record the income of the current day so far."""
        if 0 < len(self.totals[Source.SHARES]) < len(self._midnights):
            self._note(self._stream.at_end_of(self._now))

    def _note(self, index: int) -> None:
        units = earned = earned_usd6 = 0
        for source, income in self._incomes.items():
            amount = income.until(index)
            self.totals[source].append(amount >> INDEX_BITS)
            units += income.units
            earned += amount
            earned_usd6 += amount >> INDEX_BITS
        self.positions.append(HolderPosition(units, earned, earned_usd6))

    def apply(self, event: DecodedEvent) -> None:
        """Apply a transfer, an assignment or a recovery."""
        fields = event.fields
        # Read the index before the supply changes. A change adds a remainder to the index, and that
        # remainder belongs to the holders after the change.
        index = self._stream.before(event, self._now)
        if event.name == "Transfer":
            self._change(index, fields["to"], fields["value"])
            self._change(index, fields["from"], -fields["value"])
        elif event.name == "HolderRecovered":
            # The replacement's assignments have events of their own.
            lost = [(owner, taker) for owner, taker in self._assigned if owner == fields["lost"]]
            for owner, taker in lost:
                self._assign(index, owner, taker, self._assigned[owner, taker][0], 0)
        else:
            self._assign(
                index, fields["owner"], fields["taker"], fields["payee"], fields["assigned"]
            )

    def _change(self, index: int, wallet: Address, units: int) -> None:
        """Change a wallet's earning shares by `units`. Wallets of other holders are ignored."""
        if source := self._sources.get(wallet):
            self._incomes[source].change(index, units)

    def _assign(
        self, index: int, owner: Address, taker: Address, payee: Address, units: int
    ) -> None:
        """Record that `units` of `owner`'s shares, pledged to `taker`, now earn income for
        `payee`."""
        _, before = self._assigned.pop((owner, taker), (payee, 0))
        if units:
            self._assigned[owner, taker] = payee, units
        self._change(index, owner, before - units)
        self._incomes[Source.ASSIGNED].change(index, (units - before) * (payee in self._family))

    def earned(self, source: Source) -> int:
        """Return the income from `source` so far, in units of 2⁻⁷² × 10⁻⁶ dollars."""
        return self._incomes[source].until(self._stream.at_end_of(self._now))


def _changes_stream(event: DecodedEvent) -> bool:
    """Whether an event adds money to the stream, or changes the supply of shares."""
    if event.name == "Transfer":
        return bool((event.fields["from"] == NOBODY) != (event.fields["to"] == NOBODY))
    return event.name == "StreamFunded"
