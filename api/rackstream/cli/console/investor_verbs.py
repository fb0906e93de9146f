"""The console's verbs, as listed by `help()`.

Each verb prints its result. Those that read also return it as data (`results.py`). Expected errors
are printed as messages, without a traceback, and the verb returns None. Each verb reads the
deployment record again and verifies it, so that it never shows data of a deployment that is gone.
"""

from __future__ import annotations

import builtins
import os
import re
from collections.abc import Callable, Mapping
from functools import wraps
from pathlib import Path
from typing import Any, ParamSpec

import click
from ape.api import AccountAPI
from rich.console import Console
from rich.text import Text

from rackstream.cli import cluster_revenue
from rackstream.cli.ape_bridge import ape_connection
from rackstream.cli.cluster import list_clusters, view_cluster
from rackstream.cli.console import statements
from rackstream.cli.console.results import Record, Rows, result_of
from rackstream.cli.console.wallets import account_of, address_of, sender_for
from rackstream.cli.income import claim as claim_all
from rackstream.domain.amounts import parse_quantity
from rackstream.domain.signing.codec import reference_of
from rackstream.errors import InvalidInput, UnknownCluster
from rackstream.features.auctions import commands as auctions
from rackstream.features.income import commands as income
from rackstream.features.leases import commands as leases
from rackstream.features.loans.commands import loans
from rackstream.features.offerings import commands as offerings
from rackstream.features.outlooks.commands import show_outlook
from rackstream.features.payments.commands import payments
from rackstream.features.portfolios import commands as portfolio
from rackstream.features.share_loans import commands as share_loans
from rackstream.features.shares.commands import orders, pledges, shares
from rackstream.features.trades import commands as trades
from rackstream.features.votes import commands as votes
from rackstream.formatting import parse_utc
from rackstream.kit.cli.failures import describe_error
from rackstream.kit.cli.json_output import plain
from rackstream.kit.cli.nouns import Verb
from rackstream.kit.cli.options import Function
from rackstream.kit.cli.run import Mode, Run, printable, start
from rackstream.kit.cli.tables import standard_output, table_of

DEPLOYMENTS_VARIABLE = "RACKSTREAM_DEPLOYMENTS_DIR"

Arguments = ParamSpec("Arguments")
Result = Rows | Record


_EXAMPLES: dict[str, str] = {}
"""An example of each verb by its name, in the order of `help()`."""


def _verb(example: str) -> Callable[[Function], Function]:
    """Declare a method as a verb of the console."""

    def declare(method: Function) -> Function:
        _EXAMPLES[method.__name__] = example
        return method

    return declare


class InvestorConsole:
    """The verbs. They use the deployment records in one folder and print to one rich console."""

    def __init__(self, directory: Path | str | None = None, output: Console | None = None) -> None:
        named = os.environ.get(DEPLOYMENTS_VARIABLE)
        self._directory = directory or named or None
        self._output = output or standard_output()

    def verbs(self) -> Mapping[str, Callable[..., Result | None]]:
        """The functions by their names in the console."""
        return {name: self._guarded(getattr(self, name)) for name in _EXAMPLES}

    # -- investing: each verb that spends shows its terms and asks, unless `yes=True` --------------

    @_verb("clusters()")
    def clusters(self) -> Result:
        """All clusters: hardware, status and notices, price and yield, availability."""
        return self._read(list_clusters, "clusters")

    @_verb("portfolio('0x…')")
    def portfolio(
        self, who: object = None, currency: str | None = None, rates: str | Path | None = None
    ) -> Result:
        """An account's notices and holdings: cost, worth, income and gain.

        `currency`, such as "EUR", needs `rates`: a file of daily rates.
        """
        files = [Path(rates)] if rates else []
        return self._read(portfolio.view, owner=address_of(who), currency=currency, rates=files)

    @_verb("notices('0x…')")
    def notices(self, who: object = None) -> Result:
        """What an account must know or do, and by when."""
        return self._read(portfolio.list_notices, "notices", owner=address_of(who))

    @_verb("buy(1, '$500', who)")
    def buy(self, cluster_id: int, amount: object, who: object = None, **options: object) -> None:
        """Buy a number of shares, or for '$500', from the best offers. `price=` posts an offer."""
        self._invest(trades.buy, who, cluster_id, **_amount(amount), **options)

    @_verb("sell(1, 100, who)")
    def sell(self, cluster_id: int, amount: object, who: object = None, **options: object) -> None:
        """Sell a number of shares, or for '$500', to the best offers. `price=` posts an offer."""
        self._invest(trades.sell, who, cluster_id, **_amount(amount), **options)

    @_verb("subscribe(3, 100, who)")
    def subscribe(
        self, cluster_id: int, shares: object, who: object = None, **options: object
    ) -> None:
        """Pay for whole shares of a cluster that is still to be built."""
        self._invest(offerings.subscribe, who, cluster_id, shares=shares, **options)

    @_verb("lend(1, 500, who)")
    def lend(self, cluster_id: int, dollars: object, who: object = None, **options: object) -> None:
        """Lend dollars to a cluster. `loan=` is the rank, if it has several loans."""
        self._invest(loans.fund, who, cluster_id, amount=dollars, **options)

    @_verb("borrow('0x…offer', 500, who)")
    def borrow(self, offer: str, dollars: object, who: object = None, **options: object) -> None:
        """Borrow dollars against your shares, from an offer that `share_loans(1)` lists."""
        self._invest(share_loans.borrow, who, offer, dollars=dollars, **options)

    @_verb("repay(1, who=who)")
    def repay(
        self, cluster_id: int, dollars: object = None, who: object = None, **options: object
    ) -> None:
        """Repay your loan against a cluster's shares: `dollars` of it, or all."""
        self._invest(share_loans.repay, who, cluster_id, dollars=dollars, **options)

    @_verb("rent('…offer', 2, 24, who)")
    def rent(
        self, offer: str, gpus: int, hours: int, who: object = None, **options: object
    ) -> None:
        """Rent GPUs for some hours, from an offer that `leases()` lists."""
        self._invest(leases.rent, who, offer, gpus=gpus, hours=hours, **options)

    @_verb("claim('0x…')")
    def claim(self, who: object = None, sender: object = None, *, yes: bool = True) -> None:
        """Pay out an account's income, proceeds, loan payments and refunds, to it or its payee.

        `sender` sends the transaction and pays the gas. Default: the account itself if it is in
        ape; on a local chain otherwise TEST::0. With `yes=False` it asks first.
        """
        owner = address_of(who)
        self._call(claim_all, account=sender_for(who, owner, sender), asks=not yes, owner=owner)

    @_verb("leases()")
    def leases(self) -> Result:
        """GPUs that are on offer, and the running leases."""
        return self._read(leases.list_leases)

    # -- clusters and income -----------------------------------------------------------------------

    @_verb("cluster(1)")
    def cluster(self, cluster_id: int) -> Result:
        """One cluster: its specification, and where its income went."""
        return self._read(view_cluster, cluster_id=cluster_id)

    @_verb("outlook(1, rent_change=-15)")
    def outlook(self, cluster_id: int, **own: object) -> Result:
        """The return on $1,000 if rents stay flat or fall.

        `price`, `rent` and `resale` in dollars, and `utilisation` and `rent_change` in per cent,
        replace the assumptions.
        """
        return self._read(show_outlook, cluster_id=cluster_id, **own)

    @_verb("statement('0x…', 2026, 'Europe/Berlin')")
    def statement(
        self,
        who: object,
        year: int,
        zone: str = "UTC",
        file: str | Path | None = None,
        currency: str | None = None,
        rates: str | Path | None = None,
    ) -> Result:
        """An account's income and payouts in a year, by month; `file` gets every day.

        `file` ends in .xlsx, .csv or .json. Days begin at midnight of `zone`. `currency` and
        `rates` are as in `portfolio`.
        """
        path = None if file is None else Path(file).expanduser()
        return self._read(
            statements.show,
            owner=address_of(who),
            year=year,
            zone=zone,
            path=path,
            currency=currency,
            rates=[Path(rates)] if rates else [],
        )

    @_verb("sweep(1, who='alias')")
    def sweep(self, cluster_id: int, who: object = None) -> None:
        """Forward a cluster's stuck payments to it. Anybody can do this.

        `who` sends the transactions and pays the gas. Default on a local chain: TEST::0.
        """
        account = None if who is None else account_of(who)
        self._call(payments.sweep, account, cluster_id=cluster_id)

    @_verb("uptime(1)")
    def uptime(self, cluster_id: int, epochs: int = income.HOURS_SHOWN) -> Result:
        """A cluster's availability and utilisation, in total and in its last hours."""
        return self._read(income.uptime, cluster_id=cluster_id, hours=epochs)

    @_verb("quality(1)")
    def quality(self, cluster_id: int, hours: int = cluster_revenue.HOURS_SHOWN) -> Result:
        """Hourly GPU time that was busy but not billed, and income from related parties."""
        return self._read(cluster_revenue.quality, cluster_id=cluster_id, hours=hours)

    @_verb("inference(1)")
    def inference(
        self, cluster_id: int, collections: int = cluster_revenue.COLLECTIONS_SHOWN
    ) -> Result:
        """A cluster's last payments for inference."""
        return self._read(cluster_revenue.inference, cluster_id=cluster_id, limit=collections)

    @_verb("trace('…', 'http://…')")
    def trace(self, receipt_id: str, gateway: str) -> Result:
        """Follow the dollars of one request, by its receipt id and gateway's URL."""
        return self._read(payments.trace, receipt_id=receipt_id, url=gateway)

    # -- shares: amounts are in shares, as 250, 2.5 or "2.5" ---------------------------------------

    @_verb("pledges('0x…')")
    def pledges(self, who: object = None) -> Result:
        """An account's pledged shares: to whom, until when, and who gets their income."""
        return self._read(pledges.list_pledges, "pledges", owner=address_of(who))

    @_verb("encumber(1, '0x…', 250, who='alias')")
    def encumber(
        self,
        cluster_id: int,
        taker: object,
        amount: object,
        who: object = None,
        until: str | None = None,
    ) -> None:
        """Pledge shares of `who` to a module, until a date in UTC (`until`) or its release."""
        self._call(
            pledges.create,
            account=account_of(who),
            cluster_id=cluster_id,
            taker=address_of(taker),
            amount=parse_quantity(amount, "amount"),
            until=None if until is None else _moment(until),
            again=True,
        )

    @_verb("release(1, '0x…', who='alias')")
    def release(
        self, cluster_id: int, owner: object, amount: object = None, who: object = None
    ) -> None:
        """As the taker `who`, release shares that an owner pledged (default: all)."""
        self._call(
            pledges.release,
            account=account_of(who),
            cluster_id=cluster_id,
            owner=address_of(owner),
            amount=None if amount is None else parse_quantity(amount, "amount"),
        )

    @_verb("why_not(1, '0x…', '0x…', 250)")
    def why_not(self, cluster_id: int, sender: object, receiver: object, amount: object) -> Result:
        """Explain why shares cannot be transferred from one wallet to another now."""
        return self._read(
            shares.check_transfer,
            cluster_id=cluster_id,
            owner=address_of(sender),
            to=address_of(receiver),
            amount=parse_quantity(amount, "amount"),
        )

    @_verb("freeze(1, '0x…', 'case 7', who='alias')")
    def freeze(
        self,
        cluster_id: int,
        holder: object,
        reference: str,
        amount: object = None,
        who: object = None,
    ) -> None:
        """As transfer agent `who`, freeze a holder's shares: `amount`, or all and their income."""
        self._call(
            shares.create_freeze,
            account=account_of(who),
            cluster_id=cluster_id,
            wallet=address_of(holder),
            amount=None if amount is None else parse_quantity(amount, "amount"),
            whole=amount is None,
            reference=_reference(reference),
        )

    @_verb("recover(1, '0x…', '0x…', 'case 7', who='alias')")
    def recover(
        self,
        cluster_id: int,
        lost: object,
        replacement: object,
        reference: str,
        who: object = None,
    ) -> None:
        """As transfer agent `who`, propose to move everything from a lost wallet to a new one."""
        self._call(
            orders.recover,
            account=account_of(who),
            cluster_id=cluster_id,
            lost=address_of(lost),
            replacement=address_of(replacement),
            reference=_reference(reference),
        )

    @_verb("orders()")
    def orders(self) -> Result:
        """All proposed forced transfers and recoveries, with their state."""
        return self._read(orders.list_orders, "orders")

    @_verb("confirm(1, who='alias')")
    def confirm(self, order_id: int, who: object = None) -> None:
        """As trustee `who`, confirm an order."""
        self._call(orders.confirm, account=account_of(who), order_id=order_id)

    @_verb("execute(1, who='alias')")
    def execute(self, order_id: int, who: object = None) -> None:
        """Execute a confirmed order after its waiting time. Anybody can do this."""
        self._call(orders.execute, account=account_of(who), order_id=order_id)

    # -- offerings and loans -----------------------------------------------------------------------

    @_verb("offerings()")
    def offerings(self) -> Result:
        """All shares that are or were offered: price, progress, state."""
        return self._read(offerings.list_offerings, "offerings")

    @_verb("offering(1)")
    def offering(self, cluster_id: int) -> Result:
        """One offering: its terms, and where the investors' money is."""
        return self._read(offerings.view, cluster_id=cluster_id)

    @_verb("loans()")
    def loans(self) -> Result:
        """All loans to clusters: terms, what is owed, and whether payments are late."""
        return self._read(loans.list_loans, "loans")

    @_verb("loan(1)")
    def loan(self, cluster_id: int) -> Result:
        """A cluster's loans: how well they are covered, what was paid, what falls due when."""
        return self._read(loans.view, cluster_id=cluster_id)

    # -- votes, auctions and refinancing -----------------------------------------------------------

    @_verb("proposals(1)")
    def proposals(self, cluster_id: int) -> Result:
        """A cluster's proposals: what each changes in dollars, and its votes."""
        return self._read(votes.list_proposals, "proposals", cluster_id=cluster_id)

    @_verb("delegate(1, who)")
    def delegate(self, cluster_id: int, who: object = None, to: object = None) -> None:
        """Give your shares a vote, or let `to` vote with them."""
        self._send(votes.delegate, who, cluster_id, to=to and address_of(to))

    @_verb("propose(1, who, dismiss_operator='0x…')")
    def propose(self, cluster_id: int, who: object = None, **options: object) -> None:
        """Put changes to the vote, with the options of `rackstream vote propose`."""
        self._send(votes.propose, who, cluster_id, **options)

    @_verb("vote(1, '0x1234abcd', 'for', who)")
    def vote(self, cluster_id: int, proposal: str, choice: str, who: object = None) -> None:
        """Vote "for" or "against" a proposal, or "abstain"."""
        self._send(votes.cast, who, cluster_id, proposal, choice)

    @_verb("auction(1)")
    def auction(self, cluster_id: int) -> Result:
        """A cluster's auction: its bids, its end, and who gets the price."""
        return self._read(auctions.view, cluster_id=cluster_id)

    @_verb("enforce(1, 50000, who)")
    def enforce(self, cluster_id: int, dollars: object, who: object = None) -> None:
        """Open the auction of a cluster in default, with a first bid."""
        self._send(auctions.enforce, who, cluster_id, amount=dollars)

    @_verb("bid(1, 60000, who)")
    def bid(self, cluster_id: int, dollars: object, who: object = None) -> None:
        """Bid for a cluster, and pay the bid."""
        self._send(auctions.bid, who, cluster_id, amount=dollars)

    @_verb("withdraw_bid(1, who)")
    def withdraw_bid(self, cluster_id: int, who: object = None) -> None:
        """Take back your outbid money."""
        self._send(auctions.withdraw, who, cluster_id)

    @_verb("refinance(1, who, rate_bps=900, …)")
    def refinance(self, cluster_id: int, who: object = None, **options: object) -> None:
        """Propose a new loan for an old one, with the options of `rackstream loan refinance`."""
        self._send(loans.refinance, who, cluster_id, **options)

    # -- the market --------------------------------------------------------------------------------

    @_verb("offers(1)")
    def offers(self, cluster_id: int) -> Result:
        """Open offers to sell or buy a cluster's shares, the best price first."""
        return self._read(trades.list_market, "offers", cluster_id=cluster_id, with_trades=False)

    @_verb("trades(1)")
    def trades(self, cluster_id: int) -> Result:
        """The newest trades of a cluster's shares."""
        return self._read(trades.list_market, "trades", cluster_id=cluster_id, with_offers=False)

    @_verb("share_loans(1)")
    def share_loans(self, cluster_id: int, who: object = None) -> Result:
        """Offers and open loans against a cluster's shares. With `who`, that borrower's loan."""
        if who is None:
            return self._read(share_loans.list_loans, cluster_id=cluster_id)
        return self._read(share_loans.view, cluster_id=cluster_id, borrower=address_of(who))

    # -- help and errors ---------------------------------------------------------------------------

    @_verb("help()")
    def help(self, thing: object = None) -> None:
        """This list. `help(object)` is Python's help."""
        if thing is not None and getattr(thing, "__name__", None) not in _EXAMPLES:
            builtins.help(thing)
            return
        table = table_of("Verbs", "example", "what it does")
        for name, example in _EXAMPLES.items():
            table.add_row(example, getattr(self, name).__doc__.partition("\n")[0])
        self._output.print(table)
        self._output.print(
            "Replace '0x…' by an address or an account's alias, and who by your alias."
        )
        self._output.print("Verbs that read return data: pandas.DataFrame(clusters()) works.")

    def _call(
        self, verb: Verb, account: AccountAPI | None = None, *, asks: bool = False, **options: Any
    ) -> Run:
        connection = ape_connection(self._directory, account)
        mode = Mode(yes=not asks, output=self._output)
        return start(connection, mode, verb.needs, lambda run: verb.call(run, **options))

    def _read(self, verb: Verb, rows: str | None = None, /, **options: Any) -> Result:
        """Print a verb's result, and return its document, or the list of it that is `rows`."""
        run = self._call(verb, **options)
        with self._output.capture() as text:
            for part in run.parts:
                self._output.print(Text(printable(part)) if isinstance(part, str) else part)
        document = plain(run.result)
        return result_of(document[rows] if rows else document, text.get())

    def _invest(self, verb: Verb, who: object, *arguments: object, **options: object) -> None:
        """As `_send`, but ask first, unless `options` has `yes`."""
        self._send(verb, who, *arguments, asks=not options.pop("yes", False), **options)

    def _send(
        self, verb: Verb, who: object, *arguments: object, asks: object = False, **options: object
    ) -> None:
        """Check the values as the command line does, so that amounts are in dollars."""
        words = [
            f"--{name.replace('_', '-')}" + ("" if value is True else f"={value}")
            for name, value in options.items()
            if value is not None and value is not False
        ]
        own = click.Command(verb.name, params=verb.own)
        parsed = own.make_context(verb.name, [*words, "--", *map(str, arguments)]).params
        self._call(verb, account_of(who), asks=bool(asks), **parsed)

    def _guarded(
        self, function: Callable[Arguments, Result | None]
    ) -> Callable[Arguments, Result | None]:
        @wraps(function)
        def guarded(*arguments: Arguments.args, **options: Arguments.kwargs) -> Result | None:
            try:
                return function(*arguments, **options)
            except UnknownCluster as error:
                self._fail(f"{error.message}: clusters() lists all clusters")
            except click.Abort:
                self._fail("Nothing more was sent.")
            except click.ClickException as error:
                self._fail(error.format_message())
            except Exception as error:
                message = describe_error(error)
                if message is None:
                    raise
                self._fail(message)
            return None

        return guarded

    def _fail(self, message: str) -> None:
        message = re.sub(r"(?i)(add) --(again|yes)", r"\1 \2=True", message)
        # Without markup, because the message can contain user input.
        self._output.print(message, style="red", markup=False, highlight=False)


def _amount(amount: object) -> dict[str, object]:
    """The option for an amount of shares, or for one in dollars such as "$500"."""
    return {"dollars" if "$" in str(amount) else "shares": amount}


def _moment(text: str) -> int:
    try:
        return parse_utc(text)
    except ValueError as error:
        raise InvalidInput(
            f"{text!r} is not a date in UTC such as '2030-01-31' or '2030-01-31 12:00': {error}",
            value=text,
        ) from error


def _reference(text: str) -> bytes:
    try:
        return reference_of(text)
    except ValueError as error:
        raise InvalidInput(str(error), value=text) from error
