"""Builds a cluster's outlook (its expected return) from figures on chain.

A live cluster's outlook is based on the ledger's estimate and its debt. Until its first payment,
the outlook is based on the issuer's forecast.
"""

import asyncio
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, ClusterStatus
from rackstream.domain.formatting import UNIT, dollars, month_starts, price, utc, whole_dollars
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.revenue.balance_sheet import AccruedIncome, BalanceSheet
from rackstream.domain.revenue.income_check import IncomeCheck
from rackstream.domain.revenue.ledger.income_sources import IncomeSources
from rackstream.domain.revenue.ledger.status import IncomeStatus, is_starting
from rackstream.domain.revenue.ledger.thresholds import WINDOW_HOURS
from rackstream.domain.revenue.outlook.assumptions import Deal, Debt
from rackstream.domain.revenue.track_record import MIN_TREND_MONTHS, rent_trend_bps
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.types import BPS, EPOCH_SECONDS, Address, ClusterId, Epoch
from rackstream.finance.loans.reader.loans import LoansReading, depreciated_down
from rackstream.finance.offerings.contract import OfferingState
from rackstream.finance.offerings.reader.offerings import OfferingReading, unless_broken
from rackstream.finance.offerings.terms import TermSheet
from rackstream.invest.notices.notice import Kind, marks
from rackstream.invest.notices.reader import NoticeReader
from rackstream.invest.outlooks.advances import with_advances
from rackstream.invest.outlooks.contracts import Contracts
from rackstream.invest.outlooks.delivery import Delivery, compare
from rackstream.invest.outlooks.measured import measured_outlook, one_off_notes
from rackstream.invest.trades.book_value import read_balance_sheet
from rackstream.invest.trades.reader import TradeCache
from rackstream.kit.caches import cached
from rackstream.own.clusters import outlook as outlooks
from rackstream.own.clusters.deal.funding import PlannedLoan
from rackstream.own.clusters.deal.unusual_terms import CostCaps
from rackstream.own.clusters.documents import Document
from rackstream.own.clusters.outlook import Doubt, Outlook
from rackstream.own.clusters.reader.blocks import BlockReader, ClusterReading
from rackstream.own.income.sources import READINGS_KEPT, PayerReader, Payers
from rackstream.sell.leases.reader.cache import LeaseCache
from rackstream.sell.leases.reader.price_index import gpu_prices


@dataclass(frozen=True)
class Prospects:
    """A cluster's outlook and its payers at a block.

    Attributes:
        income_status: None unless the cluster is running.
        contracted_usd6: The rent for the remaining hours of leases, excluding related parties.
        contracted_until: The Unix time at which the last of these leases ends.
        index_usd6: The lease price index of the cluster's GPU model, if there is one.
    """

    block: Block
    cluster_id: int
    outlook: Outlook
    income: IncomeSources
    income_check: IncomeCheck
    income_status: IncomeStatus | None
    offices: Mapping[str, list[Address]]
    contracted_usd6: int
    contracted_until: int | None
    index_usd6: int | None
    forecast_documents: Sequence[Document]
    delivery: Delivery | None


class OutlookReader:
    """Reads clusters' outlooks. Its methods raise UnknownCluster or the chain client's errors."""

    def __init__(self, notices: NoticeReader, trades: TradeCache, leases: LeaseCache) -> None:
        self.notices = notices
        self._trades = trades
        self._leases = leases

    @classmethod
    def of(cls, platform: Platform, payers: PayerReader) -> OutlookReader:
        notices = NoticeReader(platform, payers)
        return cls(notices, TradeCache(platform), notices.leases)

    async def read(self, reading: BlockReader, cluster_id: int) -> Prospects:
        """Read a cluster's outlook and income sources. The result may come from a cache."""
        payers = await self.notices.payers.read(reading, cluster_id)
        return await self._read(payers, cluster_id)

    async def find(self, reading: BlockReader, cluster_id: ClusterId) -> Prospects | None:
        """Like `read`, but return None if a contract fails, or the payment history is loading."""
        payers = await self.notices.payers.find(reading, cluster_id)
        return await unless_broken(self._read(payers, cluster_id), cluster_id) if payers else None

    async def rent_trend_bps(self, reading: BlockReader, cluster_id: int) -> int | None:
        """Measure the rent's annual change. This reads the cluster's whole history."""
        payers = self.notices.payers
        trend = self._rent_trend_bps(await payers.read(reading, cluster_id), cluster_id)
        return await payers.unless_slow("rent trend", trend)

    @cached(READINGS_KEPT)
    async def _rent_trend_bps(self, payers: Payers, cluster_id: int) -> int | None:
        cluster = await payers.reading.cluster(cluster_id)
        first = Epoch(cluster.registered.first_epoch)
        if cluster.reports.meters.epoch - first < MIN_TREND_MONTHS * WINDOW_HOURS:
            return None
        ledger = await self.notices.payers.lifetime_ledger(payers.reading, cluster.id)
        starts = month_starts(epoch_start(first), payers.reading.block.time)
        return rent_trend_bps(ledger, starts)

    @cached(READINGS_KEPT)
    async def _read(self, payers: Payers, cluster_id: int) -> Prospects:
        reading = payers.reading
        block = payers.reading.block
        offerings = self.notices.offerings
        (cluster, tranches), offering, loans, quotes, (book, new_leases) = await asyncio.gather(
            reading.waterfall(cluster_id),
            offerings.offering(reading, cluster_id),
            self.notices.loans.loans(reading, cluster_id),
            self._trades.quotes(block, cluster_id),
            asyncio.gather(self._leases.leases(block), self._leases.new_leases(block)),
        )
        sheet = await offerings.term_sheet(block, offering) if offering else None
        leases = [
            lease for lease in book.leases_in(cluster.id) if lease.lessee not in payers.related
        ]
        now = epoch_at(block.time)
        if sheet and not cluster.registered.first_epoch:
            outlook = sheet.outlook
        elif sheet and sheet.spec.gpu_count > cluster.spec.gpu_count:
            outlook = _between_batches(cluster, sheet)
        else:
            books = await read_balance_sheet(self.notices, reading, cluster_id)
            deal = _deal(cluster, loans, books.accrued, block.time)
            if loans and sheet and offering:
                debts = _debts(loans, sheet, deal, awaits_gpus=offering.awaits_gpus)
                deal = replace(deal, debts=tuple(_rounded(cluster, debt) for debt in debts))
            contracts = Contracts.of(leases, payers.prepayments, now=now, is_offered=bool(offering))
            outlook = _outlook(
                cluster,
                deal,
                payers,
                books=books,
                sheet=_after_refund(sheet, offering),
                ask_usd6=quotes.ask_usd6,
            )
            outlook = contracts.added_to(outlook)
        labels = marks(await self.notices.read(reading, cluster_id)) if offering else []
        outlook = _with_warnings(
            outlook,
            is_auctioned=Kind.AUCTION in labels,
            has_unknown_loans=bool(tranches) and not loans,
        )
        has_failed = offering is not None and offering.state is OfferingState.FAILED
        if has_failed or cluster.registered.status is ClusterStatus.RETIRED:
            outlook = replace(outlook, deal=replace(outlook.deal, hours=0))
        index_usd6 = gpu_prices(new_leases, cluster.spec.gpu_model)[0].median_usd6
        if index_usd6 is not None:
            note = f"The price index of leases of this GPU model is {price(index_usd6)} an hour."
            outlook = replace(outlook, notes=(*outlook.notes, note))
        contracted_usd6, contracted_until = _contracted(leases, now)
        income_check = await self.notices.income.check(payers, cluster_id)
        documents = []
        delivery = None
        if sheet and sheet.forecast:
            documents = [
                Document.of(cluster_id, *file) for file in sheet.forecast.documents.items()
            ]
            delivery = compare(cluster, sheet, loans, ledger=payers.ledger, outlook=outlook)
        status = None
        if cluster.registered.status in (ClusterStatus.LIVE, ClusterStatus.SUSPENDED):
            status = await self.notices.income.status(payers, cluster_id)
        return Prospects(
            block=block,
            cluster_id=cluster_id,
            outlook=outlook,
            income=payers.income,
            income_check=income_check,
            income_status=status,
            offices={**payers.offices, **_agents(loans)},
            contracted_usd6=contracted_usd6,
            contracted_until=contracted_until,
            index_usd6=index_usd6,
            forecast_documents=documents,
            delivery=delivery,
        )


def _between_batches(cluster: ClusterReading, sheet: TermSheet) -> Outlook:
    """Keep the forecast, since the price and the loans also pay for the GPUs still to come."""
    running = f"{cluster.spec.gpu_count:,} of {sheet.spec.gpu_count:,} GPUs run"
    doubt = Doubt(
        running,
        f"Only {running}, but this is the issuer’s forecast for all. If the rest are not accepted"
        f" by {utc(sheet.sale.deliver_by)}, their escrow is refunded, but not their advance.",
    )
    return replace(sheet.outlook, caveats=(doubt, *sheet.outlook.caveats))


def _after_refund(sheet: TermSheet | None, offering: OfferingReading | None) -> TermSheet | None:
    """After a short delivery, a share has cost only the part of its price that was not refunded."""
    if not (sheet and offering and offering.is_short):
        return sheet
    price_usd6 = offering.spent_usd6 // offering.totals.issued_shares
    return replace(sheet, sale=replace(sheet.sale, price_usd6=max(price_usd6, 1)))


def _contracted(leases: Iterable[GpuLease], now: Epoch) -> tuple[int, int | None]:
    """Return the remaining rent of these leases, and when the last of them ends."""
    running = [lease for lease in leases if lease.rent_from_usd6(now)]
    until = max((lease.until_epoch * EPOCH_SECONDS for lease in running), default=None)
    return sum(lease.rent_from_usd6(now) for lease in running), until


def _with_warnings(outlook: Outlook, *, is_auctioned: bool, has_unknown_loans: bool) -> Outlook:
    caveats = list(outlook.caveats)
    if is_auctioned:
        text = "The GPUs are being auctioned. If they are sold, none of this holds."
        caveats.insert(0, Doubt("Only if it is not sold", text))
    if has_unknown_loans:
        text = "Lenders whose terms are unknown are left out, but are paid first."
        caveats.append(Doubt("Some lenders are left out", text))
    return replace(outlook, caveats=tuple(caveats))


def _agents(loans: LoansReading | None) -> dict[str, list[Address]]:
    agents = {loan.state.terms.agent for loan in (loans.loans if loans else ()) if loan.debt_usd6}
    return {"lenders’ agent": sorted(agents)} if agents else {}


def _debts(
    loans: LoansReading, sheet: TermSheet, deal: Deal, *, awaits_gpus: bool
) -> Iterator[Debt]:
    """Yield the cluster's debts, including loan money still to be borrowed for the hardware."""
    undrawn = loans.unfinanced_usd6 if awaits_gpus else loans.undrawn_usd6
    for loan, limit in zip(loans.loans, sheet.loans, strict=True):
        state = loan.state
        terms = loan.state.terms
        is_open = sheet.now < state.starts_at
        room = terms.principal_usd6 - state.lent_usd6 if is_open else 0
        if not (is_open or state.lent_usd6):
            room = limit.principal_usd6
        more = 0 if limit.is_spare else max(min(undrawn, room), 0)
        undrawn -= more
        if is_open or state.lent_usd6:
            service = replace(loan.service, lent_usd6=state.lent_usd6 + more)
            if loan.debt_usd6 + more:
                yield Debt(service, loan.debt_usd6 + more, terms.grace_seconds, state.is_swept)
        elif more:
            yield PlannedLoan.within(limit, more, deal.hours * EPOCH_SECONDS).debt(sheet.now)


def _deal(
    cluster: ClusterReading, loans: LoansReading | None, accrued: AccruedIncome, now: int
) -> Deal:
    income = cluster.income
    first = cluster.registered.first_epoch
    supply = cluster.share.supply if cluster.share and first else 0
    deal = outlooks.new_deal(cluster.spec, supply or cluster.registered.authorised_shares)
    age_hours = max(epoch_at(now) - first, 0) if first else 0
    start = epoch_start(epoch_at(now))
    hardware = loans.hardware if loans and loans.hardware.accepted_gpus else None
    unpaid_usd6 = accrued.deductions.costs_usd6 - accrued.deducted_usd6
    return replace(
        deal,
        now=start,
        hours=deal.hours - age_hours,
        reserve_usd6=income.reserve_assigned - income.reserve_drawn,
        shortfall_usd6=_rounded_up(cluster, max(unpaid_usd6, 0)),
        receivable_usd6=_rounded_down(cluster, max(-unpaid_usd6, 0)),
        accrued_usd6=_rounded_down(cluster, accrued.holders_usd6),
        book_usd6=depreciated_down(cluster.registered, cluster.spec, hardware, start),
    )


def _rounded_up(cluster: ClusterReading, usd6: int) -> int:
    """Round a debt up, so that its cache key does not change with each second's interest."""
    return usd6 + -usd6 % max(cluster.spec.price_paid_usd6 // BPS, 1)


def _rounded_down(cluster: ClusterReading, usd6: int) -> int:
    return -_rounded_up(cluster, -usd6)


def _rounded(cluster: ClusterReading, debt: Debt) -> Debt:
    return debt._replace(owed_usd6=_rounded_up(cluster, debt.owed_usd6))


def _price_without_market(
    cluster: ClusterReading, deal: Deal, books: BalanceSheet, sheet: TermSheet | None
) -> tuple[int, str]:
    """Return a share's price for lack of an ask, and its source."""
    if sheet and sheet.is_token_issue:
        return books.part_down(_rounded_down(cluster, books.equity_usd6)), "their book value"
    cost_usd6 = cluster.spec.price_paid_usd6 * UNIT // deal.shares
    return sheet.sale.price_usd6 if sheet else cost_usd6, "that of their issue"


def _outlook(
    cluster: ClusterReading,
    deal: Deal,
    payers: Payers,
    *,
    books: BalanceSheet,
    sheet: TermSheet | None,
    ask_usd6: int | None,
) -> Outlook:
    unquoted_usd6, source = _price_without_market(cluster, deal, books, sheet)
    price_usd6 = ask_usd6 or unquoted_usd6
    forecast = sheet.forecast if sheet else None
    ledger = payers.ledger
    if ledger.estimate and cluster.reports.meters.epoch:
        outlook = measured_outlook(deal, price_usd6, ledger, ledger.estimate)
    else:
        is_new = is_starting(ledger)
        outlook = outlooks.forecast_outlook(deal, price_usd6, forecast if is_new else None)
        if cluster.reports.meters.epoch:
            rent = "more rent" if ledger.payments else "rent"
            outlook = replace(outlook, no_rent=f"There is no estimate until {rent} has been paid.")
    age_hours = cluster.spec.depreciation_life_seconds // EPOCH_SECONDS - deal.hours
    outlook = outlooks.with_claim(with_advances(outlook, ledger), forecast, age_hours)
    outlook = outlook.with_terms(cluster.spec, sheet.funding_terms.caps if sheet else CostCaps())
    notes = [*outlook.notes, *one_off_notes(ledger)]
    if related_usd6 := payers.income.related_usd6:
        notes.append(f"{dollars(related_usd6)} from related parties is left out.")
    if owed := sum(debt.owed_usd6 for debt in deal.debts):
        about = whole_dollars(owed)
        notes.append(f"Loans of about {about}, drawn or planned, are paid first.")
    if not ask_usd6:
        notes.append(f"Too few shares are for sale to give a price, so it is {source}.")
    return replace(outlook, notes=tuple(notes))
