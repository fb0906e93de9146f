"""Checks events against the totals that their contracts keep.

A node can leave events out of a valid answer. A missing payment then looks unpaid.

1. Add up the events, and compare the sum with the contract's state at the same block.
2. If they differ, ask every node again: for the recent blocks first, then for each gap. The events
   that turn up also repair the event cache.
3. If they still differ, distrust the cache, and raise MissingEvents.
"""

import asyncio
from collections.abc import Awaitable, Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.chain.contracts.base import ZERO_ADDRESS, Contract, DecodedEvent, merge_events
from rackstream.chain.log_reader import RECENT_BLOCKS
from rackstream.chain.platform import Platform
from rackstream.domain.errors import ChainError
from rackstream.domain.formatting import price, shares
from rackstream.domain.signing.eip712 import word
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import Address

_RETRY_SECONDS: Final = (0.0, 0.1, 0.3, 0.6)

_Measure = Callable[[DecodedEvent], int]
_State = Callable[[int], Awaitable[int]]


def _signed(show: Callable[[int], str]) -> Callable[[int], str]:
    """Let a format for amounts take a negative sum, which missing events can give."""
    return lambda amount: f"-{show(-amount)}" if amount < 0 else show(amount)


IN_DOLLARS: Final = _signed(price)
IN_SHARES: Final = _signed(shares)
AS_NUMBER: Final = "{:,}".format


class MissingEvents(ChainError):
    """A node's events do not add up to what the contracts report."""

    code = "missing-events"

    def __init__(
        self,
        subject: str,
        what: str,
        computed: int,
        reported: int,
        *,
        show: Callable[[int], str] = AS_NUMBER,
    ) -> None:
        super().__init__(
            f"the history of {subject} is incomplete: the node leaves events out, or has"
            f" deleted old events. Try another RPC node. The events for {what} add up to"
            f" {show(computed)}, but the contract reports {show(reported)}",
            value=computed,
            limit=reported,
        )


@dataclass(frozen=True, kw_only=True)
class Total:
    """A figure in a contract's state, and the events that change it from block `start` on.

    Attributes:
        what: The figure's name, for messages.
        show: Formats an amount of the figure with its unit.
        cluster_id: If given, only events with this first indexed field count.
        change: Returns the amount that an event adds to the figure.
        state: Reads the figure at a block.
        running: Returns the figure after an event, if events state it. It locates a gap.
    """

    what: str
    contract: Contract
    names: Sequence[str]
    start: int
    change: _Measure
    state: _State
    cluster_id: int | None = None
    running: _Measure | None = None
    show: Callable[[int], str] = AS_NUMBER

    @property
    def first_indexed(self) -> list[bytes]:
        return [] if self.cluster_id is None else [word(self.cluster_id)]

    async def events(
        self, block: int | None = None, *, since: int = 0, after: DecodedEvent | None = None
    ) -> list[DecodedEvent]:
        """List all events up to `block` (default: the newest), oldest first. To continue from the
        block `since`, pass the last event before it as `after`. Raises MissingEvents."""
        if block is None:
            block = (await self.contract.client.scanned_head()).number
        contract = self.contract
        contract.client.follow(contract.address, contract.topics_of(self.names))
        found = await contract.events(
            self.names,
            from_block=max(self.start, since),
            to_block=block,
            first_indexed=self.first_indexed,
        )
        return await self.completed(found, block, after)

    async def completed(
        self, events: list[DecodedEvent], block: int, after: DecodedEvent | None = None
    ) -> list[DecodedEvent]:
        """Return `events`, plus any that they lack from the event `after` up to `block`. Raises
        MissingEvents."""
        opening = self.running(after) if self.running and after else 0
        position = after.position if after else (self.start, -1)
        first_block, _ = position
        attempt = 0
        while True:
            computed = opening + sum(map(self.change, events))
            reported = await self.state(block)
            if computed == reported:
                return events
            if attempt == len(_RETRY_SECONDS):
                self.contract.client.doubt_cache()
                raise MissingEvents(self._subject, self.what, computed, reported, show=self.show)
            await asyncio.sleep(_RETRY_SECONDS[attempt])
            # The first attempt reads only the recent blocks again.
            oldest = block - RECENT_BLOCKS if attempt == 0 else 0
            gaps = list(self._gaps(events, start=(first_block, opening), end=(block, reported)))
            for first, last in gaps:
                found = await self.contract.events_again(
                    self.names, range(max(first, oldest), last + 1), self.first_indexed
                )
                events = merge_events(events, (new for new in found if new.position > position))
            attempt += 1

    def _gaps(
        self, events: Sequence[DecodedEvent], start: tuple[int, int], end: tuple[int, int]
    ) -> Iterator[tuple[int, int]]:
        """Yield the first and last block of each range that lacks events. `start` and `end` are
        pairs of a block and the figure."""
        first, figure = start
        last, reported = end
        if self.running is None:
            yield first, last
            return
        for event in events:
            if figure + self.change(event) != self.running(event):
                yield first, event.log.block_number
            first = event.log.block_number
            figure = self.running(event)
        if figure != reported:
            yield first, last

    @property
    def _subject(self) -> str:
        if self.cluster_id is None:
            return f"{self.contract.abi.name} {self.contract.address}"
        return f"cluster {self.cluster_id}"


def income(platform: Platform, cluster_id: int) -> Total:
    contract = platform.waterfall
    return _dollars(
        what="income",
        contract=contract,
        name="IncomeReceived",
        start=platform.block_of("Waterfall"),
        state=_state(contract, "state", cluster_id, member="received"),
        cluster_id=cluster_id,
    )


def distributions(platform: Platform, cluster_id: int) -> Total:
    """The income that was distributed to lenders, reserve and holders."""
    contract = platform.waterfall

    async def assigned(block: int) -> int:
        sums = await contract.read("state", cluster_id, block=block)
        return int(sums.tranchesAssigned + sums.reserveAssigned + sums.holdersAssigned)

    return Total(
        what="distributed income",
        show=IN_DOLLARS,
        contract=contract,
        names=["IncomeDistributed"],
        start=platform.block_of("Waterfall"),
        change=after_costs_usd6,
        state=assigned,
        cluster_id=cluster_id,
    )


def after_costs_usd6(distribution: DecodedEvent) -> int:
    """The part of an `IncomeDistributed` event that did not go to the operator."""
    fields = distribution.fields
    return int(fields["tranchesUsd6"] + fields["reserveUsd6"] + fields["holdersUsd6"])


def fundings(platform: Platform, cluster_id: int) -> Total:
    contract = platform.waterfall
    return _dollars(
        what="income passed to the holders",
        contract=contract,
        name="HoldersStreamed",
        start=platform.block_of("Waterfall"),
        state=_state(contract, "state", cluster_id, member="holdersStreamed"),
        cluster_id=cluster_id,
    )


def reserve_draws(platform: Platform, cluster_id: int) -> Total:
    contract = platform.waterfall
    return _dollars(
        what="draws on the reserve",
        contract=contract,
        name="ReserveDrawn",
        start=platform.block_of("Waterfall"),
        state=_state(contract, "state", cluster_id, member="reserveDrawn"),
        cluster_id=cluster_id,
    )


def proceeds(platform: Platform, cluster_id: int) -> Total:
    contract = platform.contract("CapitalProceeds")
    return _dollars(
        what="proceeds",
        contract=contract,
        name="ProceedsReceived",
        start=platform.block_of("CapitalProceeds"),
        state=_state(contract, "proceeds", cluster_id, member="receivedUsd6"),
        cluster_id=cluster_id,
    )


def capital_claims(platform: Platform, cluster_id: int) -> Total:
    contract = platform.contract("CapitalProceeds")
    return Total(
        what="claimed proceeds",
        show=IN_DOLLARS,
        contract=contract,
        names=["CapitalClaimed"],
        start=platform.block_of("CapitalProceeds"),
        change=_field("amountUsd6"),
        state=_state(contract, "proceeds", cluster_id, member="paidUsd6"),
        cluster_id=cluster_id,
    )


def supplier_funds(platform: Platform, cluster_id: int) -> Total:
    """The money released to the supplier, less the money returned. A change of supplier resets
    both sums, but keeps their difference."""
    contract = platform.contract("Offering")
    signs = {"MoneyReleased": 1, "MoneyReturned": -1}

    async def kept(block: int) -> int:
        sums = await contract.read("totalsOf", cluster_id, block=block)
        return int(sums.releasedUsd6 - sums.returnedUsd6)

    return Total(
        what="payments to the supplier",
        show=IN_DOLLARS,
        contract=contract,
        names=list(signs),
        start=platform.block_of("Offering"),
        change=lambda event: signs[event.name] * event.fields["amountUsd6"],
        state=kept,
        cluster_id=cluster_id,
    )


def repayments(facility: Contract, start: int) -> Total:
    state = _state(facility, "loan", member="repaidUsd6")
    return _dollars(what="repayments", contract=facility, name="Repaid", start=start, state=state)


def loan_deposits(facility: Contract, start: int) -> Total:
    """The supply of a loan's vault shares. Only deposits create them, and none are burnt."""
    return Total(
        what="vault shares",
        contract=facility,
        names=["Deposit"],
        start=start,
        change=_field("shares"),
        state=_state(facility, "totalSupply"),
    )


def stream_fundings(share: Contract, start: int) -> Total:
    """The same money as `fundings`. The share's events also say when each amount has streamed."""
    return Total(
        what="income in the stream",
        show=IN_DOLLARS,
        contract=share,
        names=["StreamFunded"],
        start=start,
        change=_field("amountUsd6"),
        state=_state(share, "streamState", member="fundedUsd6"),
        running=_field("fundedUsd6"),
    )


def share_supply(share: Contract, start: int) -> Total:
    """The supply of a cluster's shares. Only transfers that issue or burn shares are checked."""

    def change(event: DecodedEvent) -> int:
        value = int(event.fields["value"])
        issued = value if event.fields["from"] == ZERO_ADDRESS else 0
        burnt = value if event.fields["to"] == ZERO_ADDRESS else 0
        return issued - burnt

    return Total(
        what="shares",
        show=IN_SHARES,
        contract=share,
        names=["Transfer"],
        start=start,
        change=change,
        state=_state(share, "totalSupply"),
    )


def shares_held(share: Contract, wallets: Collection[Address], start: int) -> Total:
    """The sum of these wallets' balances."""

    def change(event: DecodedEvent) -> int:
        sign = (event.fields["to"] in wallets) - (event.fields["from"] in wallets)
        return sign * int(event.fields["value"])

    async def balance(block: int) -> int:
        reads = (share.read("balanceOf", wallet, block=block) for wallet in wallets)
        return sum(await asyncio.gather(*reads))

    return replace(
        share_supply(share, start), what="a holder’s shares", change=change, state=balance
    )


def final_hours(platform: Platform, cluster_id: int) -> Total:
    return Total(
        what="GPU time",
        show="{:,} GPU-seconds".format,
        contract=platform.oracle,
        names=["FiguresFinal"],
        start=platform.block_of("MetricsOracle"),
        change=lambda event: ClusterFigures.unpack(event.fields["figures"]).contracted_gpu_seconds,
        state=_state(platform.oracle, "reading", cluster_id, member="contractedGpuSeconds"),
        cluster_id=cluster_id,
        # `PackedReading` in MeterReading.sol has the layout.
        running=lambda event: (event.fields["reading"] >> 112) % 2**56,
    )


def legal_orders(platform: Platform) -> Total:
    contract = platform.contract("Enforcement")
    return Total(
        what="legal orders",
        contract=contract,
        names=["OrderProposed"],
        start=platform.block_of("Enforcement"),
        change=lambda _: 1,
        state=_state(contract, "orderCount"),
        running=_field("orderId"),
    )


def leases(platform: Platform, names: Sequence[str]) -> Total:
    """The number of leases. All events in `names` are read, but only `Rented` is checked."""
    contract = platform.contract("Leases")
    return Total(
        what="leases",
        contract=contract,
        names=names,
        start=platform.block_of("Leases"),
        change=lambda event: 1 if event.name == "Rented" else 0,
        state=_state(contract, "leaseCount"),
    )


def _dollars(
    *,
    what: str,
    contract: Contract,
    name: str,
    start: int,
    state: _State,
    cluster_id: int | None = None,
) -> Total:
    """Build the total of an event that states its amount and the resulting sum."""
    return Total(
        what=what,
        show=IN_DOLLARS,
        contract=contract,
        names=[name],
        start=start,
        change=_field("amountUsd6"),
        state=state,
        cluster_id=cluster_id,
        running=_field("totalUsd6"),
    )


def _field(name: str) -> _Measure:
    return lambda event: int(event.fields[name])


def _state(contract: Contract, function: str, *arguments: int, member: str | None = None) -> _State:
    async def read(block: int) -> int:
        value = await contract.read(function, *arguments, block=block)
        if member:
            value = getattr(value, member)
        return int(value)

    return read
