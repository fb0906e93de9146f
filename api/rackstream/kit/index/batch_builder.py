"""Computes what a range of events adds to the index.

1. Store each event as it is, with the cluster that it concerns.
2. In a few queries, load the income streams and holders' accounts that the events change.
3. Replay the events (`domain/revenue/stream/share_replay.py`), and record each block's state.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from itertools import groupby
from typing import Final

from rackstream.base.store.chain_index import (
    ChainIndexStore,
    IndexBatch,
    IndexedContract,
    SplitTotals,
    StoredEvent,
    StoredPayment,
)
from rackstream.chain.abi import Event, contract_abi
from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.views import Log
from rackstream.domain.revenue.stream.share_replay import LEDGER_EVENTS, ShareReplay
from rackstream.domain.revenue.stream.stream_attribution import Earner
from rackstream.domain.types import Address, ClusterId

SHARE: Final = "ClusterShare"
REGISTRY: Final = "ClusterRegistry"

_REPLAYED: Final = {
    SHARE: LEDGER_EVENTS,
    REGISTRY: {"ShareRegistered"},
    "Waterfall": {"IncomeDistributed"},
    "CapitalProceeds": {"CapitalClaimed"},
    "ShareMarket": {"Traded"},
}
"""For each contract, the events that are replayed to derive state. Other events are only stored."""

_OWNERS: Final = {
    "Transfer": ("from", "to"),
    "IncomeAssigned": ("owner",),
    "HolderRecovered": ("lost", "replacement"),
    "IncomeClaimed": ("owner",),
    # A payee's successor receives the money.
    "AssignedIncomeClaimed": ("owner", "payee"),
}
"""For each event, the fields that name the owners whose accounts must be loaded."""


@cache
def events_of(contract: str) -> Mapping[bytes, Event]:
    """A contract's events by their first topic; none if this release does not know the contract."""
    try:
        events = contract_abi(contract).events
    except KeyError:
        return {}
    return {event.topic: event for event in events.values()}


@cache
def _cluster_topic(event: Event) -> int | None:
    """The index of `clusterId` among an event's topics, or None if it is not one of them."""
    names = [name for name, _ in event.indexed]
    return names.index("clusterId") + 1 if "clusterId" in names else None


@dataclass(frozen=True, slots=True)
class _Replayed:
    event: DecodedEvent
    cluster_id: ClusterId


@dataclass(slots=True)
class _States:
    """The newest states of the streams and accounts that the events change."""

    ledgers: dict[ClusterId, ShareReplay] = field(default_factory=dict)
    splits: dict[ClusterId, SplitTotals] = field(default_factory=dict)


async def build_batch(
    store: ChainIndexStore,
    contracts: Mapping[Address, IndexedContract],
    logs: Sequence[Log],
    times: Mapping[int, int],
) -> IndexBatch:
    """Build the index rows for `logs`. The logs must be sorted oldest first, and cover whole
    blocks. `times` maps each block number to its Unix time."""
    batch = IndexBatch()
    replayed = list[_Replayed]()
    for log in logs:
        contract = contracts[log.address]
        event = events_of(contract.name).get(log.topics[0]) if log.topics else None
        cluster_id = contract.cluster_id
        if event is not None and cluster_id is None and (at := _cluster_topic(event)):
            cluster_id = ClusterId(int.from_bytes(log.topics[at]))
        batch.events.append(
            StoredEvent(
                block_number=log.block_number,
                log_index=log.index,
                contract=log.address,
                cluster_id=cluster_id,
                tx_hash=log.tx_hash,
                topics=b"".join(log.topics),
                data=log.data,
            )
        )
        if event is not None and event.name in _REPLAYED.get(contract.name, ()):
            assert cluster_id is not None
            fields = event.decode(log.topics, log.data)
            replayed.append(_Replayed(DecodedEvent(event.name, fields, log), cluster_id))
    states = await _load(store, replayed)
    for block, events in groupby(replayed, lambda item: item.event.log.block_number):
        _replay_block(batch, states, block, times[block], events)
    return batch


async def _load(store: ChainIndexStore, replayed: Iterable[_Replayed]) -> _States:
    states = _States()
    owners = set[tuple[ClusterId, Address]]()
    split = set[ClusterId]()
    for item in replayed:
        name = item.event.name
        if name == "IncomeDistributed":
            split.add(item.cluster_id)
        elif name in LEDGER_EVENTS:
            if item.cluster_id not in states.ledgers:
                states.ledgers[item.cluster_id] = ShareReplay()
            owners |= {(item.cluster_id, item.event.fields[key]) for key in _OWNERS.get(name, ())}
    if split:
        states.splits = await store.splits(split)
    if states.ledgers:
        for cluster_id, stream in (await store.streams(states.ledgers)).items():
            states.ledgers[cluster_id].stream = stream
    loaded = set[tuple[ClusterId, Address]]()
    while wanted := owners - loaded:
        loaded |= wanted
        for cluster_id, accounts in (await store.accounts(wanted)).items():
            states.ledgers[cluster_id].accounts |= accounts
            owners |= {(cluster_id, acc.successor) for acc in accounts.values() if acc.successor}
    return states


def _replay_block(
    batch: IndexBatch, states: _States, block: int, time: int, events: Iterable[_Replayed]
) -> None:
    ledgers = dict[ClusterId, ShareReplay]()
    split = set[ClusterId]()
    for item in events:
        cluster_id = item.cluster_id
        event = item.event
        fields = event.fields
        if event.name in LEDGER_EVENTS:
            ledger = ledgers.setdefault(cluster_id, states.ledgers[cluster_id])
            ledger.apply(event.name, fields, time)
            if event.name == "IncomeClaimed":
                _pay(batch, item, "income", fields["owner"], fields["payee"])
            elif event.name == "AssignedIncomeClaimed":
                payee = fields["payee"]
                _pay(batch, item, "assigned", payee, _last_successor(ledger, payee))
        elif event.name == "IncomeDistributed":
            before = states.splits.get(cluster_id, SplitTotals())
            states.splits[cluster_id] = SplitTotals(
                before.operator_usd6 + fields["operatorUsd6"],
                before.lenders_usd6 + fields["tranchesUsd6"],
                before.reserve_usd6 + fields["reserveUsd6"],
                before.holders_usd6 + fields["holdersUsd6"],
            )
            split.add(cluster_id)
        elif event.name == "CapitalClaimed":
            _pay(batch, item, "capital", fields["owner"], fields["payee"])
        elif event.name == "Traded":
            _pay(batch, item, "sale", fields["seller"], fields["seller"])
        else:
            batch.shares.append((cluster_id, block, fields["share"]))
    for cluster_id, ledger in ledgers.items():
        is_stream_changed, earners = ledger.take_changes()
        if is_stream_changed:
            batch.streams.append((cluster_id, block, ledger.stream.copy()))
        for earner in earners:
            history = batch.accounts.setdefault((cluster_id, earner), [])
            history.append((block, ledger.accounts[earner].copy()))
    batch.splits += ((cluster_id, block, states.splits[cluster_id]) for cluster_id in split)


def _pay(batch: IndexBatch, item: _Replayed, kind: str, account: Address, paid_to: Address) -> None:
    log = item.event.log
    batch.payments.append(
        StoredPayment(
            block_number=log.block_number,
            log_index=log.index,
            cluster_id=item.cluster_id,
            kind=kind,
            account=account,
            paid_to=paid_to,
            amount_usd6=item.event.fields["amountUsd6"],
        )
    )


def _last_successor(ledger: ShareReplay, account: Address) -> Address:
    """Follow a lost wallet's replacements to the last one. Returns `account` if it has none."""
    known = ledger.accounts.get(Earner(account))
    if known is None or known.successor is None:
        return account
    return _last_successor(ledger, known.successor)
