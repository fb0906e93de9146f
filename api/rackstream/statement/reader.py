"""Reads a holder's income statement from the chain.

1. Find the share tokens that the holder ever held, or from which it was assigned income.
2. For each one, replay the events that change its income stream or the holder's part of it, and
   note what had been earned at each midnight (`domain/revenue/earned_income.py`). Shares in
   the holder's loan wallets count as the holder's.
3. Compare the result with the share contract's own figures, to detect a node that lacks old events.
4. List the trades and the payments, including loan payments (`loans.py`, `share_loans.py`).

All contract state is read as of one block, so no archive node is needed.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.chain.abi import contract_abi
from rackstream.chain.contracts import ClusterShare, DecodedEvent, totals
from rackstream.chain.contracts.totals import MissingEvents
from rackstream.chain.event_reader import EventReader
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.concurrency import map_concurrently
from rackstream.domain.revenue.earned_income import INDEX_BITS, EarnedIncome, IncomeIndex
from rackstream.domain.revenue.share_replay import LEDGER_EVENTS
from rackstream.domain.revenue.stream_attribution import NOBODY
from rackstream.domain.signing.eip712 import address_word, word
from rackstream.errors import NotFound
from rackstream.features.offerings.contract import Offering
from rackstream.features.portfolios.account import AccountReader
from rackstream.features.share_loans.contract import ShareLoanId, ShareLoans
from rackstream.features.trades.contract import ShareMarket
from rackstream.statement.income_statement import (
    EarnedDay,
    IncomeStatement,
    PaymentKind,
    Payout,
    Share,
    Source,
    Trade,
    Year,
    days_of,
)
from rackstream.statement.loans import LoanPayouts
from rackstream.statement.share_loans import ShareLoanPayments
from rackstream.types import Address, ClusterId, Digest

_PARALLEL: Final = 8


@dataclass(frozen=True, slots=True)
class _HolderWallets:
    """The wallets whose income in one cluster belongs to the holder. `own` are the holder's
    wallets, and `collateral` are its loan wallets. Both include lost wallets that were replaced."""

    own: set[Address]
    collateral: set[Address]

    @property
    def family(self) -> set[Address]:
        return self.own | self.collateral


class StatementReader(EventReader):
    def __init__(self, platform: Platform) -> None:
        super().__init__(platform.client)
        self._platform = platform
        self._registry = platform.registry
        self._market = platform.find(ShareMarket)
        self._start = platform.block_of("ClusterRegistry")

    async def read(self, holder: Address, year: Year) -> IncomeStatement:
        """Read a holder's statement for a year, as of the newest block.

        Raises:
            NotFound: The holder never had shares or loans here, or its wallet was lost and
                replaced.
            MissingEvents: The node's events do not add up to the contracts' figures.
            Unavailable, ChainError: A request to the node failed.
        """
        to = await self._client.block()
        shares = await self._shares_of(holder, to)
        wallets = {holder}
        earned = list[EarnedDay]()
        paid = list[Payout]()
        loan_wallets = list[Address]()
        interest = list[Payout]()
        pledged = None
        if self._platform.deployment.find(ShareLoans.ABI) is not None:
            pledged = ShareLoanPayments(self._platform, year, to.number)
        for share in shares:
            contract = ClusterShare(self._client, share.address)
            events = await self._events(contract, sorted(LEDGER_EVENTS), self._start, to.number)
            own = _wallets_of(holder, events)
            wallets |= own
            borrowed = await _loans_of(pledged, share, own, events) if pledged else {}
            loan_wallets += borrowed
            held = _HolderWallets(own, _collateral_of(borrowed, events) - own)
            history = _History(share, held, year)
            family = held.family
            await self._replay(history, family, events, to)
            try:
                await self._compare(contract, history, held, events, to)
            except MissingEvents:
                # While Anvil mines a block, calls at the previous block see the new block's time.
                await self._compare(contract, history, held, events, to)
            earned += history.days()
            paid += await self._payments(share, family, events, year, to)
            for loan in borrowed.values():
                assert pledged is not None, "it has found the loan"
                sales, charged = await pledged.read_borrower(loan)
                paid += sales
                interest += charged
        loans = list[list[Payout]]()
        if self._platform.deployment.find(Offering.ABI) is not None:
            lent = LoanPayouts(self._platform, to.number)
            loans = [payouts async for payouts in lent.of(wallets, year)]
        if pledged is not None:
            received = [await pledged.read_lender(wallet) for wallet in sorted(wallets)]
            loans += (payouts for payouts in received if payouts is not None)
        accounts = AccountReader(self._platform)
        entries = [row for wallet in sorted(wallets) for row in await accounts.entries(to, wallet)]
        if not shares and not loans and not entries:
            raise NotFound(f"{holder} never had shares or income here", value=holder)
        paid += (payout for payouts in loans for payout in payouts)
        return IncomeStatement(
            holder=holder,
            wallets=sorted(wallets, key=lambda wallet: (wallet != holder, wallet)),
            year=year.number,
            zone=year.zone.key,
            chain_id=self._platform.chain_id,
            block=to.number,
            block_at=year.time(to.time),
            earned=sorted(earned, key=lambda day: (day.day, day.share.cluster_id)),
            paid=sorted(paid, key=lambda payout: payout.at),
            loan_wallets=loan_wallets,
            interest_paid=sorted(interest, key=lambda payout: payout.at),
            trades=[
                Trade(year.time(entry.time), entry)
                for entry in sorted(entries, key=lambda entry: entry.time)
                if year.contains(entry.time)
            ],
        )

    async def _shares_of(self, holder: Address, to: Block) -> list[Share]:
        """Find the share tokens that the holder ever held, or from which it was assigned income."""
        count = await self._registry.cluster_count(block=to.number)
        clusters = await map_concurrently(
            lambda cluster_id: self._registry.cluster(cluster_id, block=to.number),
            range(1, count + 1),
            _PARALLEL,
        )
        by_address = {
            cluster.share: ClusterId(number)
            for number, cluster in enumerate(clusters, 1)
            if cluster.share is not None
        }
        if not by_address:
            return []
        events = contract_abi(ClusterShare.ABI).events
        me = address_word(holder)
        found = set[Address]()
        for topics in (
            [events["Transfer"].topic, None, me],
            [events["IncomeAssigned"].topic, None, None, me],
        ):
            logs = self._client.past_logs(
                addresses=list(by_address),
                topics=topics,
                from_block=self._start,
                to_block=to.number,
            )
            found |= {log.address async for log in logs}
        # Also check balances, which a node still knows after it has deleted old events.
        accounts = await map_concurrently(
            lambda share: ClusterShare(self._client, share).account_state(holder, block=to.number),
            by_address,
            _PARALLEL,
        )
        for share, account in zip(by_address, accounts, strict=True):
            if account.balance or account.earned or account.claimed_usd6:
                found.add(share)
        chosen = sorted(found, key=lambda address: by_address[address])
        return [
            Share(by_address[address], await ClusterShare(self._client, address).symbol(), address)
            for address in chosen
        ]

    async def _replay(
        self, history: _History, family: set[Address], events: Sequence[DecodedEvent], to: Block
    ) -> None:
        relevant = [event for event in events if _changes_income(event, family)]
        blocks = {event.log.block_number for event in relevant}
        await map_concurrently(self._block_time, sorted(blocks), _PARALLEL)
        for event in relevant:
            history.advance(await self._block_time(event.log.block_number))
            history.apply(event)
        history.advance(to.time)
        history.finish()

    async def _compare(
        self,
        share: ClusterShare,
        history: _History,
        wallets: _HolderWallets,
        events: Iterable[DecodedEvent],
        to: Block,
    ) -> None:
        """Check the replayed income against the share contract's figures. Raises MissingEvents."""
        earned = dict.fromkeys(Source, 0)
        family = wallets.family
        cluster = f"cluster {history.share.cluster_id}"
        claimed_usd6 = 0
        for wallet in family:
            account = await share.account_state(wallet, block=to.number)
            source = Source.SHARES if wallet in wallets.own else Source.COLLATERAL
            earned[source] += (account.claimed_usd6 << INDEX_BITS) + account.earned
            claimed_usd6 += account.claimed_usd6
        interests = {
            (event.fields["owner"], event.fields["payee"])
            for event in events
            if event.name == "IncomeAssigned" and event.fields["payee"] in family
        }
        for owner, payee in interests:
            interest = await share.interest_state(owner, payee, block=to.number)
            earned[Source.ASSIGNED] += (interest.claimed_usd6 << INDEX_BITS) + interest.earned
        for source, reported in earned.items():
            computed = history.earned(source)
            if computed != reported:
                raise MissingEvents(
                    cluster, "income", computed >> INDEX_BITS, reported >> INDEX_BITS
                )
        claims = (event for event in events if _kind_of(event, family) is PaymentKind.INCOME)
        if (listed_usd6 := sum(event.fields["amountUsd6"] for event in claims)) != claimed_usd6:
            raise MissingEvents(cluster, "claims", listed_usd6, claimed_usd6)

    async def _payments(
        self,
        share: Share,
        family: set[Address],
        events: Iterable[DecodedEvent],
        year: Year,
        to: Block,
    ) -> list[Payout]:
        claims = list[tuple[DecodedEvent, PaymentKind, Address]]()
        successors = {}
        for event in events:
            if event.name == "HolderRecovered":
                successors[event.fields["lost"]] = event.fields["replacement"]
            elif kind := _kind_of(event, family):
                payee = event.fields["payee"]
                while kind is PaymentKind.ASSIGNED and payee in successors:
                    payee = successors[payee]
                claims.append((event, kind, payee))
        for event in await totals.capital_claims(self._platform, share.cluster_id).events(
            to.number
        ):
            if event.fields["owner"] in family:
                claims.append((event, PaymentKind.CAPITAL, event.fields["payee"]))
        if self._market is not None:
            async for trade in self._events_oldest_first(
                self._market, ("Traded",), self._start, to.number, None, word(share.cluster_id)
            ):
                if trade.fields["seller"] in family:
                    claims.append((trade, PaymentKind.SALE, trade.fields["seller"]))
        times = await map_concurrently(
            lambda claim: self._block_time(claim[0].log.block_number), claims, _PARALLEL
        )
        return [
            Payout(
                at=year.time(at),
                share=share,
                kind=kind,
                amount_usd6=event.fields["amountUsd6"],
                paid_to=payee,
                tx_hash=Digest(event.log.tx_hash),
            )
            for (event, kind, payee), at in zip(claims, times, strict=True)
            if year.contains(at)
        ]


class _History:
    """Replays a share's events to compute a holder's daily income. Call `advance` before
    `apply`."""

    def __init__(self, share: Share, wallets: _HolderWallets, year: Year) -> None:
        self.share = share
        self._family = wallets.family
        self._sources = {
            **dict.fromkeys(wallets.own, Source.SHARES),
            **dict.fromkeys(wallets.collateral, Source.COLLATERAL),
        }
        self._year = year
        self._midnights = [year.begin_of(day) for day in year.days()]
        self._index = IncomeIndex()
        self._now = 0
        self._incomes = {source: EarnedIncome() for source in Source}
        self._totals: dict[Source, list[int]] = {source: [] for source in Source}
        # Maps (owner, taker) to (payee, assigned units).
        self._assigned: dict[tuple[Address, Address], tuple[Address, int]] = {}

    def advance(self, to: int) -> None:
        """Record the cumulative income at each midnight up to the Unix time `to`."""
        noted = len(self._totals[Source.SHARES])
        for midnight in self._midnights[noted:]:
            if midnight > to:
                break
            self._note(midnight)
        self._now = to

    def finish(self) -> None:
        """Record the income of the current day so far."""
        if 0 < len(self._totals[Source.SHARES]) < len(self._midnights):
            self._note(self._now)

    def _note(self, at: int) -> None:
        index = self._index.at(at)
        for source, income in self._incomes.items():
            self._totals[source].append(income.until(index) >> INDEX_BITS)

    def apply(self, event: DecodedEvent) -> None:
        """Apply an event for which `_changes_income` is true."""
        fields = event.fields
        now = self._now
        # Read the index before the supply changes. A change adds a remainder to the index, and that
        # remainder belongs to the holders after the change.
        index = self._index.at(now)
        if event.name == "StreamFunded":
            self._index.fund(now, fields["amountUsd6"])
        elif event.name == "Transfer":
            sender = fields["from"]
            receiver = fields["to"]
            units = fields["value"]
            if NOBODY in (sender, receiver) and sender != receiver:
                self._index.change_supply(now, units if sender == NOBODY else -units)
            self._change(index, receiver, units)
            self._change(index, sender, -units)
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
        return self._incomes[source].until(self._index.at(self._now))

    def days(self) -> list[EarnedDay]:
        return [
            day
            for source, totals in self._totals.items()
            for day in days_of(self._year, self.share, source, totals)
        ]


def _wallets_of(holder: Address, events: Sequence[DecodedEvent]) -> set[Address]:
    """Return the holder's wallet and the lost wallets that it replaced. Raises NotFound if the
    holder's wallet was itself replaced."""
    family = {holder}
    for event in reversed(events):
        if event.name != "HolderRecovered":
            continue
        lost = event.fields["lost"]
        replacement = event.fields["replacement"]
        if lost == holder:
            raise NotFound(
                f"{holder} was lost, and {replacement} has its income: ask for that wallet",
                value=holder,
                limit=replacement,
            )
        if replacement in family:
            family.add(lost)
    return family


async def _loans_of(
    payments: ShareLoanPayments, share: Share, own: set[Address], events: Iterable[DecodedEvent]
) -> dict[Address, ShareLoanId]:
    """Find the loans that the wallets in `own` took against this share, keyed by loan wallet."""
    receivers = {event.fields["to"] for event in events if event.name == "Transfer"}
    loans = [ShareLoanId(share.cluster_id, borrower) for borrower in sorted(own)]
    by_wallet = {await payments.wallet_of(loan): loan for loan in loans}
    return {wallet: loan for wallet, loan in by_wallet.items() if wallet in receivers}


def _collateral_of(loan_wallets: Iterable[Address], events: Sequence[DecodedEvent]) -> set[Address]:
    """Return the loan wallets, and the lost wallets that they replaced.

    A loan wallet that was itself replaced is left out. Its income counts for the replacement.
    """
    lost = {event.fields["lost"] for event in events if event.name == "HolderRecovered"}
    kept = [wallet for wallet in loan_wallets if wallet not in lost]
    return {address for wallet in kept for address in _wallets_of(wallet, events)}


def _changes_income(event: DecodedEvent, family: set[Address]) -> bool:
    """Whether an event affects the income of any wallet in the set `family`."""
    fields = event.fields
    if event.name == "Transfer":
        return not family.isdisjoint((fields["from"], fields["to"])) or NOBODY in (
            fields["from"],
            fields["to"],
        )
    if event.name == "IncomeAssigned":
        return not family.isdisjoint((fields["owner"], fields["payee"]))
    return event.name in ("StreamFunded", "HolderRecovered")


def _kind_of(event: DecodedEvent, family: set[Address]) -> PaymentKind | None:
    """Return the kind of payment that the event makes to the holder's wallets, or None."""
    if event.name == "IncomeClaimed" and event.fields["owner"] in family:
        return PaymentKind.INCOME
    if event.name == "AssignedIncomeClaimed" and event.fields["payee"] in family:
        return PaymentKind.ASSIGNED
    return None
