"""Lists the notices about a wallet, and about the clusters in which the wallet has a stake."""

import asyncio
from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Final

from rackstream.chain.views import Attestation
from rackstream.domain.formatting import CENT, dollars, utc
from rackstream.domain.types import DAY_SECONDS, Address, ClusterId
from rackstream.finance.votes.waiting import WaitingVote, waiting_for
from rackstream.invest.duties.news import read_news
from rackstream.invest.duties.reader import DutyReader
from rackstream.invest.notices.auctions import bid_notices
from rackstream.invest.notices.decisions import FOR_HOLDERS
from rackstream.invest.notices.instalments import warn_late_instalments
from rackstream.invest.notices.leases import lessee_notices
from rackstream.invest.notices.notice import (
    ALERT,
    INFO,
    NEWS_SECONDS,
    WARNING,
    Action,
    Kind,
    Notice,
    by_urgency,
)
from rackstream.invest.notices.officers import receivers_notice
from rackstream.invest.portfolios import advice
from rackstream.invest.portfolios.account import AccountReader, AccountReading
from rackstream.invest.portfolios.added_wallets import AddedWallets
from rackstream.invest.portfolios.ledger import EntryKind
from rackstream.invest.portfolios.lost_wallets import LostWalletReader
from rackstream.invest.portfolios.market.loan_notices import loan_notices, read_stalled_auctions
from rackstream.invest.portfolios.market.offer_notices import (
    paying_offers,
    read_offer_notices,
    warn_of_standing_prices,
    warn_of_trouble,
)
from rackstream.invest.portfolios.positions import held_units
from rackstream.invest.trades.messages import share_count
from rackstream.kit.caches import ENTRIES_KEPT, KeyedCache
from rackstream.own.clusters.reader.blocks import BlockReader, ChainReader
from rackstream.own.platform.known_issues import blocks_everywhere, recovers_leases
from rackstream.own.shares.contract import Order, OrderKind, OrderStatus

POLL_SECONDS: Final = 60
ADMISSION_SECONDS: Final = 30 * DAY_SECONDS
"""A wallet gets a notice if its admission expires, or has expired, within this time of now."""

_LEGAL: Final = Action("See your rights", "/glossary#legal-order", "rackstream legal-order list")
_FOR_LESSEES: Final = frozenset(
    {Kind.DEFAULT, Kind.AUCTION, Kind.SOLD, Kind.RETIRED, Kind.SUSPENDED, Kind.STALE, Kind.DISPUTED}
    | {Kind.OUTAGE, Kind.NO_OPERATOR, Kind.NOT_CHECKED, Kind.UNBONDED, Kind.SINGLE_ADMIN}
)


class WalletNotices:
    """Reads a wallet's notices. Its methods raise the errors of `AccountReader`."""

    def __init__(self, accounts: AccountReader) -> None:
        self._accounts = accounts
        self._platform = accounts.platform
        self._orders = accounts.notices.orders
        self.duties = DutyReader(accounts.platform, accounts.notices)
        self._lost = LostWalletReader(accounts)
        self._added = AddedWallets(accounts.platform)

    async def read(self, reading: BlockReader, account: AccountReading) -> list[Notice]:
        """Read all notices for an account, the most urgent first."""
        block = account.block
        owner = account.owner
        by_stake, freezes, orders, attestation, duties = await asyncio.gather(
            self._by_stake(reading, account),
            self._freezes(account),
            self._orders.of(block, owner),
            self._platform.identity.attestation_of(owner, block=block.number),
            self.duties.read(reading, owner),
        )
        added = await self._added.notices(account, attestation) if attestation else []
        in_favour = [
            receivers_notice(order)
            for order in await self._orders.to(block, owner)
            if account.investor.recoveries.current(order.cluster_id, order.owner) == order.owner
        ]
        news = await read_news(
            self._accounts.notices, reading, await self.duties.jobs_of(block, owner)
        )
        known = {notice.id for notice in by_stake}
        own = (
            *(notice for notice in news if notice.id not in known),
            *(
                _warn_order(order, block.time, blocks_everywhere(self._platform))
                for order in orders
            ),
            *(_warn_leases(account, orders) if recovers_leases(self._platform) else ()),
            *await lessee_notices(self._accounts.leases, reading, owner),
            *duties,
            *await self._lost.duties(reading, owner),
            *added,
            *in_favour,
            *_warn_admission(attestation, block.time),
            *freezes,
            *warn_late_instalments(account.page, await self._platform.now()),
            *loan_notices(account),
            *await read_stalled_auctions(self._accounts.share_loans.reader, account),
            *await read_offer_notices(self._accounts, reading, account),
        )
        payees = {owner, *(row.account.payee for row in account.page.rows)}
        money = () if payees & await self._orders.lost_wallets(block) else _warn_money(account)
        return by_urgency([*by_stake, *own, *_warn_withdrawals(account), *money])

    async def _by_stake(self, reading: BlockReader, account: AccountReading) -> list[Notice]:
        reader = self._accounts.notices
        owner = account.owner
        held = +held_units(account)
        offered = {offer.cluster_id for offer in paying_offers(account)}
        pledged = {loan.history.id.cluster_id: loan for loan in account.own_loans if loan.shares}
        invested = {*held, *offered, *_financed(account)}
        leased = {lease.cluster_id for lease in account.leases if not lease.is_settled}
        found = [
            notice if key in held else advice.without_remedy(notice)
            for key, notices in (await reader.read_many(reading, invested | leased)).items()
            for notice in notices
            if key in invested or notice.kind in _FOR_LESSEES
            if key in held or notice.kind not in FOR_HOLDERS
        ]
        found = await advice.for_account(reader, account, found)
        votes = {ClusterId(notice.cluster_id or 0) for notice in found if notice.kind is Kind.VOTE}
        waiting = await waiting_for(reader.votes, owner, votes, account.block)
        for sale in account.sales:
            for bidder in sorted(account.own_wallets(sale.cluster_id)):
                found += bid_notices(sale, bidder, account.block.time)
        found += list(warn_of_trouble(account, found))
        if self._platform.deployment.last_release is not None:
            found += list(warn_of_standing_prices(account, found))
        open_votes = [due for due in waiting if isinstance(due, WaitingVote)]
        return list(advice.for_voter(found, open_votes, pledged))

    async def _freezes(self, account: AccountReading) -> list[Notice]:
        notices = []
        at = account.block
        for row in (row for row in account.page.rows if row.account.frozen):
            cluster_id = row.cluster.reading.id
            ends = 0
            if self._platform.deployment.find("Enforcement"):
                read = self._platform.contract("Enforcement").read
                ends = (
                    await read("freezeOf", cluster_id, account.owner, block=at.number)
                ).expiresAt
            what = "all your shares and their income" if row.is_frozen else None
            text = f"A legal order has frozen {what or share_count(row.account.frozen)}: ask the"
            text += " cluster’s transfer agent for the reason"
            if deadline := ends if ends > at.time else None:
                text += f"; unless the trustee confirms it, it can be lifted from {utc(ends)} on"
            notice = Notice(Kind.FREEZE, ALERT, cluster_id, f"{text}.", _LEGAL, deadline=deadline)
            notices.append(replace(notice, step="whole-wallet" if row.is_frozen else ""))
        return notices


class NoticePolls:
    """Caches notices for feeds and programs: polls within POLL_SECONDS share one reading."""

    def __init__(self, chain: ChainReader, accounts: AccountReader, notices: WalletNotices) -> None:
        async def read(owner: Address) -> tuple[AccountReading, list[Notice]]:
            reading = await chain.latest()
            account = await accounts.read(reading, owner)
            return account, await notices.read(reading, account)

        self.get = KeyedCache(read, ENTRIES_KEPT, POLL_SECONDS).get


def _financed(account: AccountReading) -> set[ClusterId]:
    """Find the clusters in which the account has a subscription, a loan or a bid."""
    recent = [row for row in account.entries if row.time > account.block.time - NEWS_SECONDS]
    return {
        *(row.reading.cluster_id for row in account.subscriptions if row.is_outstanding),
        # A keeper refunds a failed offering at once, and the subscriber must still learn of it.
        *(entry.cluster_id for entry in recent if entry.kind is EntryKind.REFUND),
        *(loan.cluster_id for loan in account.loans if loan.owed_usd6),
        *(loan.history.id.cluster_id for loan in account.lent),
        *(sale.cluster_id for sale in account.sales if account.has_bid_in(sale)),
    }


def _warn_order(order: Order, now: int, blocks_wallet: bool) -> Notice:
    if order.kind is OrderKind.RECOVERY:
        kind = Kind.RECOVERY
        assets = "everything from this wallet, as a lost one,"
    else:
        kind = Kind.FORCED_TRANSFER
        assets = f"{share_count(order.amount)} of this wallet"
    conditions = ["a new transfer agent adopts it"] if order.dismissed_agent else []
    if order.status is not OrderStatus.CONFIRMED:
        conditions.append("the trustee confirms it")
    unless = f" if {' and '.join(conditions)}" if conditions else ""
    text = (
        f"Legal order {order.order_id} can move {assets} to {order.to} from"
        f" {utc(order.executable_at)} on{unless}; trustee or transfer agent can still cancel it."
    )
    if order.kind is OrderKind.RECOVERY:
        if blocks_wallet:
            text += " It also blocks this wallet in every cluster, possibly permanently."
        text += " If you did not ask for it, sell or move what is not frozen before then."
    cluster_id = ClusterId(order.cluster_id)
    deadline = order.executable_at if now < order.executable_at else None
    return Notice(kind, ALERT, cluster_id, text, _LEGAL, deadline=deadline, key=order.order_id)


def _warn_leases(account: AccountReading, orders: Sequence[Order]) -> Iterator[Notice]:
    """Tell a lessee how to save its leases from a recovery of its wallet."""
    times = [order.executable_at for order in orders if order.kind is OrderKind.RECOVERY]
    if not times:
        return
    at = min(times)
    for lease in account.leases:
        if lease.is_settled or lease.holder != account.owner:
            continue
        text = (
            f"From {utc(at)} on, a recovery of your wallet can cost you lease {lease.lease_id} and"
            " its prepaid rent. If you did not ask for it, move the lease to a new wallet now."
        )
        command = f"rackstream lease transfer {lease.lease_id} --to WALLET"
        action = Action("Move the lease", f"/portfolio/{account.owner}/market", command)
        kind = Kind.LEASE_AT_RISK
        yield Notice(kind, ALERT, lease.cluster_id, text, action, deadline=at, key=lease.lease_id)


def _warn_admission(attestation: Attestation | None, now: int) -> Iterator[Notice]:
    if not attestation:
        return
    ends = attestation.expires_at
    if abs(ends - now) <= ADMISSION_SECONDS:
        verb = "ends" if now < ends else "ended"
        text = (
            f"Your admission as an investor {verb} on {utc(ends)}:"
            " without it you keep your shares and income, but cannot buy, lend or borrow."
        )
        action = Action("Renew it", "/ready", "rackstream investor apply --renew")
        deadline = ends if now < ends else None
        headline = f"Admission {verb}"
        yield Notice(
            Kind.ADMISSION,
            WARNING,
            None,
            text,
            action,
            deadline=deadline,
            key=ends,
            headline=headline,
        )


def _warn_withdrawals(account: AccountReading) -> Iterator[Notice]:
    for row in account.subscriptions:
        if row.can_withdraw:
            cluster_id = row.reading.cluster_id
            ends = row.offering.withdraw_until
            text = f"Your subscribed {dollars(row.paid_usd6)} is refundable until {utc(ends)}."
            path = f"/portfolio/{account.owner}#subscription{cluster_id}"
            action = Action("Withdraw", path, f"rackstream offering unsubscribe {cluster_id}")
            yield Notice(Kind.WITHDRAWAL, INFO, cluster_id, text, action, deadline=ends)


def _warn_money(account: AccountReading) -> Iterator[Notice]:
    """Yield a notice for each cluster with money to claim. Income that is still being streamed is
    left out."""
    waiting = defaultdict[ClusterId | None, Counter[str]](Counter)
    for due in account.dues:
        waiting[due.cluster_id][due.kind] += due.usd6
    for row in account.page.rows:
        if row.ready.usd6 and not row.ready.a_second:
            waiting[row.cluster.reading.id]["income"] += row.ready.usd6
    command = f"rackstream income claim --owner {account.owner}"
    action = Action("Claim", f"/portfolio/{account.owner}#ready", command)
    repaid = {
        loan.cluster_id for loan in account.loans if loan.claimable_usd6 and not loan.owed_usd6
    }
    for cluster_id, amounts in waiting.items():
        if (usd6 := amounts.total()) >= CENT:
            text = f"{dollars(usd6)} waits for you: {', '.join(amounts)}."
            step = ""
            if cluster_id in repaid:
                step = "repaid"
                text += " Nothing more is owed on a loan of yours, so it earns no more interest."
            key = "-".join(name.split()[-1] for name in amounts)
            yield Notice(Kind.MONEY_WAITING, INFO, cluster_id, text, action, key=key, step=step)
