"""The library's verbs that only read."""

from collections.abc import Iterable, Sequence
from contextlib import nullcontext
from dataclasses import replace
from datetime import date, tzinfo
from typing import Concatenate, Final

from rackstream.chain.contracts.symbols import PLAIN_SYMBOL
from rackstream.domain.types import EPOCH_SECONDS, UINT32_MAX
from rackstream.finance.auctions import commands as auctions
from rackstream.finance.loans.commands import loans
from rackstream.finance.offerings import commands as offerings
from rackstream.finance.votes import commands as votes
from rackstream.invest.history.commands import show_history
from rackstream.invest.holders.commands import list_holders, record_time
from rackstream.invest.holders.schemas import ListedHolder
from rackstream.invest.outlooks import cluster_commands as clusters
from rackstream.invest.outlooks.commands import show_outlook
from rackstream.invest.parties.commands import list_parties
from rackstream.invest.portfolios import commands as portfolios
from rackstream.invest.portfolios.returns.commands import show_returns
from rackstream.invest.share_loans import commands as share_loans
from rackstream.invest.trades import commands as trades
from rackstream.kit.cli.nouns import Verb
from rackstream.library import results, values
from rackstream.library.results import Printout, Rows
from rackstream.library.running.runner import Runner
from rackstream.library.underwriting.assumptions import as_typed
from rackstream.library.values import (
    AccountName,
    Amount,
    ClusterName,
    Count,
    File,
    Time,
    each,
    keywords,
    optional,
)
from rackstream.library.verbs import statements
from rackstream.own.income import commands as income
from rackstream.own.income.uptime_period import epochs_between
from rackstream.own.shares.commands import pledges
from rackstream.sell.leases import commands as leases
from rackstream.sell.payments.commands import payments
from rackstream.sell.sales.commands import DAY_LIMITS, DAYS_SHOWN, show_sales

_ALL_HOURS: Final = UINT32_MAX // EPOCH_SECONDS


class ReadingVerbs:
    """A part of `PlatformClient`. `owner` defaults to the connection's account."""

    _runner: Runner

    # -- clusters ----------------------------------------------------------------------------------

    def clusters(self, *, details: bool = False) -> Rows[results.Cluster]:
        """List all clusters, with their hardware, status, notices, price, return and uptime."""
        found = self._runner.read(clusters.list_clusters)
        return Rows(results.Cluster, found.rows("clusters").showing(details))

    @keywords()
    def cluster(self, cluster_id: ClusterName, *, details: bool = False) -> results.ClusterDetails:
        """Read a cluster's specification, its payers, and where its income went."""
        found = self._read(clusters.view_cluster, cluster_id)
        return results.ClusterDetails.read(found.showing(details))

    @keywords()
    def history(self, cluster_id: ClusterName) -> results.History:
        """Read a cluster's income, availability, rent and debt by month, and its outages."""
        return results.History.read(self._read(show_history, cluster_id))

    @keywords()
    def returns(self, cluster_id: ClusterName, owner: AccountName | None = None) -> results.Returns:
        """Each holder's and lender's annual return (IRR), with the cash flows behind it.

        `owner` limits the work to one account.
        """
        only = optional(values.address, "owner", owner)
        return results.Returns.read(self._read(show_returns, cluster_id, owner=only))

    @keywords()
    def holders(self, cluster_id: ClusterName, at: Time | None = None) -> Rows[ListedHolder]:
        """List a cluster's holders, the largest first, with their admissions and unclaimed money.

        With `at`, list only the shares at that time in UTC. A date means the end of that day.
        """
        second = optional(values.time, "at", at)
        if second is not None:
            second = record_time(at, second)
        printout = self._read(list_holders, cluster_id, at=second, path=None)
        return Rows(ListedHolder, printout.rows("holders"))

    @keywords()
    def parties(self, cluster_id: ClusterName) -> Rows[results.Party]:
        """List who is behind a cluster, in their own words, and its operator's record."""
        return Rows(results.Party, self._read(list_parties, cluster_id).rows("parties"))

    @keywords()
    def sales(
        self,
        cluster_id: ClusterName,
        days: Count = DAYS_SHOWN,
        *,
        gateway: str | Sequence[str] = (),
    ) -> results.Sales:
        """Read the requests, tokens and dollars that a cluster has sold, by day and model.

        `days` includes today. `gateway` adds URLs to those that the operator has announced.
        """
        printout = self._read(
            show_sales,
            cluster_id,
            days=optional(values.count, "days", days, DAY_LIMITS) or DAYS_SHOWN,
            gateways=each(values.text, "gateway", gateway),
        )
        return results.Sales.read(printout)

    @keywords()
    def uptime(
        self,
        cluster_id: ClusterName,
        hours: int = income.HOURS_SHOWN,
        *,
        days: Count | None = None,
        start: Time | None = None,
        end: Time | None = None,
        details: bool = False,
    ) -> results.Uptime:
        """Read whether a cluster's GPUs are up, and their uptime and utilisation by the hour.

        `days` replaces `hours`: `days=92` shows a quarter, with its means.
        `start` and `end` replace both. They are dates or times in UTC, and `end` is exclusive.
        Their defaults are the cluster's first hour, and now.
        """
        count = optional(values.count, "hours", hours, (0, _ALL_HOURS))
        shown = income.HOURS_SHOWN if count is None else count
        if days is not None:
            shown = 24 * values.count("days", days, (0, _ALL_HOURS // 24))
        period = epochs_between(
            optional(values.time, "start", start), optional(values.time, "end", end)
        )
        number = self._runner.caught_up(cluster_id)
        found = self._read(income.uptime, number, hours=shown, period=period)
        return results.Uptime.read(found.showing(details))

    @keywords(utilization="utilisation")
    def outlook(
        self,
        cluster_id: ClusterName,
        *,
        price: Amount | None = None,
        rent: Amount | Iterable[Amount] | None = None,
        utilisation: Amount | None = None,
        rent_change: Amount | None = None,
        resale: Amount | None = None,
        input_price: Amount | None = None,
        input_throughput: Amount | None = None,
        output_price: Amount | None = None,
        output_throughput: Amount | None = None,
        cached_price: Amount | None = None,
        cached_throughput: Amount | None = None,
    ) -> results.Outlook:
        """The expected return on $1,000 if GPU rents stay flat or fall.

        Keywords override the assumptions. `price`, `rent` and `resale` are in dollars.
        `utilisation` (the part of all hours that is sold) and `rent_change` are percentages: 70,
        "70%" and 0.7 are the same. A utilisation of 1 is all hours.
        `rent` can be a list with one entry per year. In its place, you can give prices for a
        million tokens, and throughputs in tokens for each busy GPU-second.
        For a cluster file, call `rackstream.outlook(file)`.
        """
        typed = as_typed(
            price=price,
            rent=rent,
            utilisation=utilisation,
            rent_change=rent_change,
            resale=resale,
            input_price=input_price,
            input_throughput=input_throughput,
            output_price=output_price,
            output_throughput=output_throughput,
            cached_price=cached_price,
            cached_throughput=cached_throughput,
        )
        found = self._read(show_outlook, cluster_id, path=None, csv_path=None, **typed)
        return results.Outlook.read(found)

    @keywords()
    def offers(self, cluster_id: ClusterName, *, details: bool = False) -> Rows[results.ShareOffer]:
        """List the open offers to sell or buy a cluster's shares, the best price first."""
        found = self._read(trades.list_market, cluster_id, with_trades=False)
        return Rows(results.ShareOffer, found.rows("offers").showing(details))

    @keywords()
    def trades(self, cluster_id: ClusterName) -> Rows[results.Trade]:
        """List the newest trades of a cluster's shares."""
        found = self._read(trades.list_market, cluster_id, with_offers=False)
        return Rows(results.Trade, found.rows("trades"))

    def offerings(self) -> Rows[results.OfferingRow]:
        """List all past and present share offerings, with their price, progress and state."""
        return Rows(
            results.OfferingRow, self._runner.read(offerings.list_offerings).rows("offerings")
        )

    @keywords()
    def offering(self, cluster_id: ClusterName) -> results.Offering:
        """Read an offering's terms, and where the investors' money is."""
        return results.Offering.read(self._read(offerings.view, cluster_id))

    @keywords()
    def loans(self, cluster_id: ClusterName | None = None) -> Rows[results.LoanRow]:
        """List the loans to all clusters or to one, with their terms, debt and late payments."""
        only = None if cluster_id is None else self._runner.cluster_id(cluster_id)
        return Rows(results.LoanRow, self._runner.read(loans.list_loans, only).rows("loans"))

    @keywords()
    def loan(self, cluster_id: ClusterName, *, details: bool = False) -> results.Loans:
        """Read a cluster's loans, with their coverage ratios, past payments and schedules."""
        return results.Loans.read(self._read(loans.view, cluster_id).showing(details))

    @keywords()
    def share_loans(self, cluster_id: ClusterName) -> results.ShareLoans:
        """List the loan offers and open loans that have a cluster's shares as collateral."""
        return results.ShareLoans.read(self._read(share_loans.list_loans, cluster_id))

    def leases(self) -> results.Leases:
        """List the GPUs that are offered for rent, and the running leases."""
        return results.Leases.read(self._runner.read(leases.list_leases, cluster=None, lessee=None))

    @keywords()
    def price_index(
        self, model: str | None = None, region: str | None = None
    ) -> results.PriceIndex:
        """Show the median price of a GPU-hour in recent leases, such as for "H100" in "eu"."""
        printout = self._runner.read(
            leases.price_index,
            model=values.optional(values.text, "model", model),
            region=values.optional(values.text, "region", region),
            with_leases=False,
        )
        return results.PriceIndex.read(printout)

    @keywords()
    def trace(self, receipt_id: str, gateway: str) -> results.Trace:
        """Show where one request's payment went, given its receipt id and the gateway's URL."""
        printout = self._runner.read(
            payments.trace,
            receipt_id=values.text("receipt_id", receipt_id),
            # OpenAI's clients have the URL with this path.
            url=values.text("gateway", gateway).rstrip("/").removesuffix("/v1"),
            path=None,
        )
        return results.Trace.read(printout)

    @keywords()
    def proposals(self, cluster_id: ClusterName) -> Rows[results.Proposal]:
        """List a cluster's proposals, each with its effect in dollars and its votes."""
        return Rows(
            results.Proposal, self._read(votes.list_proposals, cluster_id).rows("proposals")
        )

    @keywords()
    def auction(self, cluster_id: ClusterName) -> results.Auction:
        """Read the bids and end time of a cluster's auction, and how the price is divided."""
        return results.Auction.read(self._read(auctions.view, cluster_id))

    # -- an account --------------------------------------------------------------------------------

    @keywords()
    def portfolio(
        self,
        owner: AccountName | None = None,
        currency: str | None = None,
        rates: File | Sequence[File] | None = None,
        *,
        details: bool = False,
        watch: bool = False,
    ) -> results.Portfolio:
        """An account's holdings, claimable income, current stream and notices.

        With `watch`, the portfolio is printed, and the claimable amount counts up until Ctrl-C.
        To convert to a `currency` such as "EUR", also pass `rates`, a file of daily exchange rates.
        """
        watch, details = values.switch("watch", watch), values.switch("details", details)
        with self._runner.printing(details) if watch else nullcontext(self._runner) as runner:
            found = runner.read(
                portfolios.view,
                owner=optional(values.address, "owner", owner),
                currency=optional(values.text, "currency", currency),
                rates=each(values.file, "rates", rates),
                layout=None,
                watch=watch,
            )
        return results.Portfolio.read(found.showing(details))

    @keywords()
    def balance(self, owner: AccountName | None = None) -> results.Balance:
        """The dollars in an account's wallet, and its open offers to buy or sell shares."""
        found = self._runner.read(portfolios.show_balance, optional(values.address, "owner", owner))
        return results.Balance.read(found)

    @keywords()
    def notices(self, owner: AccountName | None = None) -> Rows[results.Notice]:
        """List an account's notices, the most urgent first."""
        found = self._runner.read(portfolios.list_notices, optional(values.address, "owner", owner))
        return Rows(results.Notice, found.rows("notices"))

    @keywords()
    def pledges(self, owner: AccountName | None = None) -> Rows[results.Pledge]:
        """List an account's pledges: to whom and until when, and who gets the shares' income."""
        found = self._runner.read(pledges.list_pledges, optional(values.address, "owner", owner))
        return Rows(results.Pledge, found.rows("pledges"))

    @statements.accepts_owner_first
    @keywords()
    def statement(
        self,
        year: Count | AccountName | None = None,
        owner: AccountName | Count | None = None,
        *,
        first_day: str | date | None = None,
        last_day: str | date | None = None,
        zone: str | tzinfo = "UTC",
        file: File | None = None,
        currency: str | None = None,
        rates: File | Sequence[File] | None = None,
        names: File | None = None,
        names_layout: str = "",
    ) -> results.Statement:
        """An account's income and payouts in a year (default: the chain's), by month.

        The owner may come first. For a tax year, pass `first_day` and `last_day` instead of a year.
        Pass `file` (.xlsx, .csv or .json) to also save the daily figures, and `zone` for the time
        zone of the days. `currency` and `rates` are as in `portfolio`. `names` is a list with the
        columns wallet and name, and `names_layout` says how to read an unusual one.
        """
        holder = optional(values.address, "owner", owner)
        found = self._runner.read(
            statements.show,
            owner=holder,
            year=optional(values.count, "year", year),
            first_day=optional(values.text, "first_day", first_day),
            last_day=optional(values.text, "last_day", last_day),
            zone=values.text("zone", zone),
            path=optional(values.file, "file", file),
            currency=optional(values.text, "currency", currency),
            rates=each(values.file, "rates", rates),
            names_path=optional(values.file, "names", names),
            names_layout=values.text("names_layout", names_layout),
        )
        return results.Statement.read(found)

    def _read[**Parameters](
        self,
        verb: Verb[Concatenate[int, Parameters]],
        cluster: ClusterName,
        /,
        *others: Parameters.args,
        **named: Parameters.kwargs,
    ) -> Printout:
        """Read about one cluster. If the caller names it by its symbol, so does the printout."""
        cluster_id = self._runner.cluster_id(cluster)
        printout = self._runner.read(verb, cluster_id, *others, **named)
        if isinstance(cluster, str) and PLAIN_SYMBOL.fullmatch(cluster):
            return replace(printout, symbols={cluster_id: cluster})
        return printout
