"""Defines the library's methods for investors and lenders. Each runs the matching CLI command."""

from __future__ import annotations

from datetime import UTC, datetime
from decimal import Decimal
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING, Self

from rackstream.cli import cluster as clusters
from rackstream.cli import income as claims
from rackstream.features.auctions import commands as auctions
from rackstream.features.income import commands as income
from rackstream.features.leases import commands as leases
from rackstream.features.loans.commands import loans
from rackstream.features.loans.schemas import ListedLoan
from rackstream.features.notices.schemas import ListedNotice
from rackstream.features.offerings import commands as offerings
from rackstream.features.offerings.schemas import ListedOffering
from rackstream.features.outlooks.commands import show_outlook
from rackstream.features.portfolios import commands as portfolios
from rackstream.features.share_loans import commands as share_loans
from rackstream.features.shares.commands import pledges
from rackstream.features.trades import commands as trades
from rackstream.features.trades.schemas import ListedShareOffer, ListedTrade
from rackstream.features.votes import commands as votes
from rackstream.features.votes.schemas import HolderProposal
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.run import Run
from rackstream.library import results, statements
from rackstream.library.contracts import find_contract
from rackstream.library.orders import Order
from rackstream.library.results import Printout, Rows
from rackstream.library.runner import Runner, parse

if TYPE_CHECKING:
    from web3 import Web3
    from web3.contract import Contract

Amount = int | str | Decimal | float
"""An amount of dollars or shares, with up to six decimals: `500`, `"1,234.50"`,
`Decimal("0.55")`."""

ClusterName = int | str
"""A cluster's id, or the symbol of its share."""


class PlatformClient:
    """A connection to one platform, made by `rackstream.connect`. It is not thread-safe.

    The parameter `owner` takes an address, an alias or an account, and defaults to the connection's
    account. Extra keywords are the flags of the matching command: `again=True` means `--again`.
    """

    def __init__(self, runner: Runner, web3: Web3 | None = None) -> None:
        self._runner = runner
        self._web3 = web3

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        """Close the connection, and discard the orders that were not sent."""
        self._runner.close()

    @cached_property
    def address(self) -> str:
        """The address of the connection's account."""

        async def read(run: Run) -> str:
            return run.address

        return self._runner.fetch(read)

    @cached_property
    def web3(self) -> Web3:
        """The `Web3` that was given to `connect`, or a new one for the connection's first node."""
        from web3 import Web3

        return self._web3 or Web3(Web3.HTTPProvider(self._runner.connection.urls[0]))

    def contract(
        self, name: str, cluster: ClusterName | None = None, *, address: str | None = None
    ) -> Contract:
        """Return a web3 contract object, by the contract's Solidity name, with its deployed ABI.

        "ClusterShare" and "Vehicle" need `cluster`. A cluster's other contracts need `address`.
        """
        found, abi = self._runner.fetch(
            lambda run: find_contract(run.platform, name, cluster, address)
        )
        return self.web3.eth.contract(self.web3.to_checksum_address(found), abi=abi)

    # -- clusters ----------------------------------------------------------------------------------

    def clusters(self) -> Rows[results.Cluster]:
        """List all clusters, with their hardware, status, notices, price, return and uptime."""
        return Rows(results.Cluster, self._runner.read(clusters.list_clusters).rows("clusters"))

    def cluster(self, cluster_id: ClusterName) -> results.ClusterDetails:
        """Read a cluster's specification, its payers, and where its income went."""
        return results.ClusterDetails.read(self._read(clusters.view_cluster, cluster_id))

    def uptime(self, cluster_id: ClusterName, hours: int = income.HOURS_SHOWN) -> results.Uptime:
        """Read a cluster's availability, paid time and energy, in total and by the hour."""
        return results.Uptime.read(self._read(income.uptime, cluster_id, hours=hours))

    def outlook(self, cluster_id: ClusterName, **own: object) -> results.Outlook:
        """The expected return on $1,000 if GPU rents stay flat or fall.

        Keywords override the assumptions. `price`, `rent` and `resale` are in dollars.
        `utilisation` (the part of all hours that is sold) and `rent_change` are in per cent.
        """
        return results.Outlook.read(self._read(show_outlook, cluster_id, **own))

    def offers(self, cluster_id: ClusterName) -> Rows[ListedShareOffer]:
        """List the open offers to sell or buy a cluster's shares, the best price first."""
        found = self._runner.read(trades.list_market, cluster_id=cluster_id, with_trades=False)
        return Rows(ListedShareOffer, found.rows("offers"))

    def trades(self, cluster_id: ClusterName) -> Rows[ListedTrade]:
        """List the newest trades of a cluster's shares."""
        found = self._runner.read(trades.list_market, cluster_id=cluster_id, with_offers=False)
        return Rows(ListedTrade, found.rows("trades"))

    def offerings(self) -> Rows[ListedOffering]:
        """List all past and present share offerings, with their price, progress and state."""
        return Rows(ListedOffering, self._runner.read(offerings.list_offerings).rows("offerings"))

    def offering(self, cluster_id: ClusterName) -> results.Offering:
        """Read an offering's terms, and where the investors' money is."""
        return results.Offering.read(self._read(offerings.view, cluster_id))

    def loans(self) -> Rows[ListedLoan]:
        """List all loans to clusters, with their terms and debt, and whether payments are late."""
        return Rows(ListedLoan, self._runner.read(loans.list_loans).rows("loans"))

    def loan(self, cluster_id: ClusterName) -> results.Loans:
        """Read a cluster's loans, with their coverage ratios, past payments and schedules."""
        return results.Loans.read(self._read(loans.view, cluster_id))

    def share_loans(self, cluster_id: ClusterName) -> results.ShareLoans:
        """List the loan offers and open loans that have a cluster's shares as collateral."""
        return results.ShareLoans.read(self._read(share_loans.list_loans, cluster_id))

    def leases(self) -> results.Leases:
        """List the GPUs that are offered for rent, and the running leases."""
        return results.Leases.read(self._runner.read(leases.list_leases))

    def proposals(self, cluster_id: ClusterName) -> Rows[HolderProposal]:
        """List a cluster's proposals, each with its effect in dollars and its votes."""
        return Rows(HolderProposal, self._read(votes.list_proposals, cluster_id).rows("proposals"))

    def auction(self, cluster_id: ClusterName) -> results.Auction:
        """Read the bids and end time of a cluster's auction, and how the price is divided."""
        return results.Auction.read(self._read(auctions.view, cluster_id))

    # -- an account --------------------------------------------------------------------------------

    def portfolio(
        self, owner: object = None, currency: str | None = None, rates: str | Path | None = None
    ) -> results.Portfolio:
        """An account's notices, and the cost, value, income and gain of its holdings.

        To convert to a `currency` such as "EUR", also pass `rates`, a file of daily exchange rates.
        """
        found = self._read_account(portfolios.view, owner, currency=currency, rates=rates)
        return results.Portfolio.read(found)

    def notices(self, owner: object = None) -> Rows[ListedNotice]:
        """List an account's notices, the most urgent first."""
        found = self._read_account(portfolios.list_notices, owner)
        return Rows(ListedNotice, found.rows("notices"))

    def pledges(self, owner: object = None) -> Rows[results.Pledge]:
        """List an account's pledges: to whom and until when, and who gets the shares' income."""
        found = self._runner.read(pledges.list_pledges, **parse(pledges.list_pledges, owner=owner))
        return Rows(results.Pledge, found.rows("pledges"))

    def statement(
        self, year: int | None = None, owner: object = None, **options: object
    ) -> results.Statement:
        """An account's income and payouts in a year (default: this one), by month.

        Pass `file` (.xlsx, .csv or .json) to also save the daily figures, and `zone` for the time
        zone of the days. `currency` and `rates` are as in `portfolio`.
        """
        year = datetime.now(UTC).year if year is None else year
        found = self._read_account(statements.show, owner, year=year, **options)
        return results.Statement.read(found)

    # -- orders: each returns a plan, and sends nothing --------------------------------------------

    def buy(
        self,
        cluster_id: ClusterName,
        shares: Amount | None = None,
        *,
        dollars: Amount | None = None,
        **options: object,
    ) -> Order:
        """Buy shares, by number or by amount in `dollars`. With `price`, post an offer instead."""
        return self._order(trades.buy, cluster_id, shares=shares, dollars=dollars, **options)

    def sell(
        self,
        cluster_id: ClusterName,
        shares: Amount | None = None,
        *,
        dollars: Amount | None = None,
        **options: object,
    ) -> Order:
        """Sell a number of shares, or shares worth `dollars`. With `price`, post an offer
        instead."""
        return self._order(trades.sell, cluster_id, shares=shares, dollars=dollars, **options)

    def subscribe(self, cluster_id: ClusterName, shares: Amount, **options: object) -> Order:
        """Pay for whole shares of a cluster that is still to be built."""
        return self._order(offerings.subscribe, cluster_id, shares=shares, **options)

    def lend(self, cluster_id: ClusterName, dollars: Amount, **options: object) -> Order:
        """Lend dollars to a cluster. If it has several loans, pass the loan's rank as `loan`."""
        return self._order(loans.fund, cluster_id, amount=dollars, **options)

    def claim(self, owner: object = None) -> Order:
        """Pay an account all its claimable income, proceeds, loan payments and refunds."""
        return self._runner.order(claims.claim, **parse(claims.claim, owner=owner))

    def borrow(self, offer: str, dollars: Amount, **options: object) -> Order:
        """Borrow dollars against your shares, from an offer that `share_loans` lists."""
        values = parse(share_loans.borrow, offer, dollars=dollars, **options)
        return self._runner.order(share_loans.borrow, **values)

    def repay(
        self, cluster_id: ClusterName, dollars: Amount | None = None, **options: object
    ) -> Order:
        """Repay `dollars` of your loan against a cluster's shares, or by default the whole loan."""
        return self._order(share_loans.repay, cluster_id, dollars=dollars, **options)

    def rent(self, offer: str, gpus: int, hours: int, **options: object) -> Order:
        """Rent GPUs for some hours, from an offer that `leases` lists."""
        values = parse(leases.rent, offer, gpus=gpus, hours=hours, **options)
        return self._runner.order(leases.rent, **values)

    def delegate(self, cluster_id: ClusterName, to: object = None) -> Order:
        """Activate your shares' voting power for yourself, or delegate it to the account `to`."""
        return self._order(votes.delegate, cluster_id, to=to)

    def propose(self, cluster_id: ClusterName, **options: object) -> Order:
        """Put changes to the vote, with the options of `rackstream vote propose`."""
        return self._order(votes.propose, cluster_id, **options)

    def vote(self, cluster_id: ClusterName, proposal: str, choice: str) -> Order:
        """Vote "for" or "against" a proposal, or "abstain"."""
        return self._order(votes.cast, cluster_id, proposal, choice)

    def enforce(self, cluster_id: ClusterName, dollars: Amount, **options: object) -> Order:
        """Place the first bid for a cluster that is in default, which opens its auction."""
        return self._order(auctions.enforce, cluster_id, amount=dollars, **options)

    def bid(self, cluster_id: ClusterName, dollars: Amount, **options: object) -> Order:
        """Bid for a cluster in its auction. The bid is paid at once."""
        return self._order(auctions.bid, cluster_id, amount=dollars, **options)

    def withdraw_bid(self, cluster_id: ClusterName) -> Order:
        """Withdraw the money of your losing bids."""
        return self._order(auctions.withdraw, cluster_id)

    def refinance(self, cluster_id: ClusterName, **options: object) -> Order:
        """Propose a new loan that repays an old one. `options` are those of `loan refinance`."""
        return self._order(loans.refinance, cluster_id, **options)

    def _read(self, verb: Verb, cluster_id: ClusterName, **options: object) -> Printout:
        return self._runner.read(verb, cluster_id=cluster_id, **parse(verb, **options))

    def _read_account(self, verb: Verb, owner: object, **options: object) -> Printout:
        owners = () if owner is None else (owner,)
        return self._runner.read(verb, **parse(verb, *owners, **options))

    def _order(
        self, verb: Verb, cluster_id: ClusterName, *arguments: object, **options: object
    ) -> Order:
        return self._runner.order(verb, cluster_id=cluster_id, **parse(verb, *arguments, **options))
