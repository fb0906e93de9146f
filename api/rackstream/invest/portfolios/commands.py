"""Defines `rackstream portfolio`, which shows an account's holdings and buys across clusters."""

from collections.abc import Sequence
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import InputFile, SixDecimals, Wallet

if TYPE_CHECKING:
    from rackstream.chain.plan import Plan
    from rackstream.domain.revenue.stream.growing_amount import GrowingAmount
    from rackstream.domain.types import Address
    from rackstream.kit.cli.run import Run

portfolio = Noun("portfolio", "See what you hold, and buy across clusters.")


@portfolio.reads("view", has_account=True, batches=True)
@click.argument("owner", metavar="[ADDRESS]", type=Wallet(), required=False)
@click.option(
    "--currency", metavar="CODE", help="Also show amounts in EUR, BTC or another currency."
)
@click.option(
    "--rates", type=InputFile(), multiple=True, help="Daily rates of the ECB or an exchange."
)
@click.option("--layout", metavar="KEY=VALUE,…", help="How to read --rates. See docs/files.md.")
@click.option("--watch", is_flag=True, help="Let the claimable amount count up until Ctrl-C.")
async def view(
    run: Run,
    owner: Address | None,
    currency: str | None,
    rates: Sequence[Path],
    layout: str | None,
    watch: bool = False,
) -> None:
    """Show what an address owns and can claim, what streams to it now, and its notices.

    Default: your account.
    """
    from rackstream.invest.notices.notice import Kind
    from rackstream.invest.notices.schemas import listed_notices
    from rackstream.invest.portfolios import schemas, stream
    from rackstream.invest.portfolios.rate_file import find_rates
    from rackstream.invest.portfolios.reader import PortfolioReader
    from rackstream.invest.portfolios.returns.annual import read_annual_return
    from rackstream.invest.portfolios.returns.reader import ReturnReader
    from rackstream.invest.portfolios.tables import PortfolioScreen
    from rackstream.invest.portfolios.wallet import WalletState
    from rackstream.kit.cli.accounts import name_of
    from rackstream.kit.cli.json_output import plain
    from rackstream.kit.cli.parts import Details
    from rackstream.own.income.reader import newest_block
    from rackstream.own.income.schemas import portfolio_answer
    from rackstream.own.income.tables import explain_rates
    from rackstream.sell.leases.schemas import listed_lease

    daily_rates = find_rates(currency, rates, layout or "")
    reader = PortfolioReader(run.platform)
    owner = owner or run.address
    at = await newest_block(run.platform)
    account = await reader.accounts.read(at, owner)
    now = await run.platform.now()
    notices = await reader.notices.read(at, account)
    # The tables' amounts have grown since the block; JSON has those of the block.
    valued = account if run.mode.is_json else replace(account, page=account.page.at(now))
    valuation = await reader.valuation(at, valued, daily_rates, now)
    positions = await reader.positions(at, valued)
    annual_return = await read_annual_return(ReturnReader(reader), at, account, positions)
    unsettled = (loan for loan in account.own_loans if loan.is_unsettled)
    loans = sorted(unsettled, key=lambda loan: loan.history.id)
    held = schemas.positions_answer(valued, positions, annual_return)
    document = plain(portfolio_answer(at.block, valued.page, valued.claimable_usd6)) | {
        "claimableUsd6": valuation.claimable_usd6,
        "valuation": schemas.valuation_answer(at.block, valuation),
        "notices": listed_notices(notices),
        "total": held.total,
        "annualReturn": held.annual_return,
        "positions": held.positions,
        "openOffers": held.open_offers,
        "openBids": held.open_bids,
        "trades": held.trades,
        "leases": [listed_lease(now, lease) for lease in account.leases],
    }
    wallet = await WalletState.read(reader.accounts, owner, at.block)
    clusters = await at.by_id(position.cluster_id for position in positions)
    screen = PortfolioScreen(
        account=valued,
        wallet=wallet,
        positions=positions,
        valuation=valuation,
        annual_return=annual_return,
        collateral=loans,
        clusters=clusters,
        states={key: await reader.accounts.notices.gpu_state(at, key, now) for key in clusters},
    )
    claimable = stream.claimable_of(account, now)
    step = "" if run.is_silent else f"`rackstream income claim --owner {name_of(owner)}`"
    is_live = watch and run.is_watched
    counter = [] if is_live or screen.is_empty else stream.stream_facts(claimable, step)
    # The counter already includes the money that waits.
    alerts = (
        Details(notice.fact()) if notice.kind is Kind.MONEY_WAITING else notice.fact()
        for notice in notices
    )
    remarks = explain_rates(claimable, valuation.income_per_day_usd6)
    if claimable.to_come and account.pledged_in:
        remarks.append("This stream leaves out your collateral, whose income repays the loan.")
    notes = map(Details, remarks)
    run.show(document | wallet.document, *screen.parts(), *counter, *notes, *alerts)

    async def read_claimable() -> GrowingAmount:
        fresh = await reader.accounts.read(await newest_block(run.platform), account.owner)
        return stream.claimable_of(fresh, await run.platform.now())

    if is_live:
        await stream.count_up(run, claimable, read_claimable, step)


@portfolio.reads("balance", has_account=True)
@click.argument("owner", metavar="[ADDRESS]", type=Wallet(), required=False)
async def show_balance(run: Run, owner: Address | None) -> None:
    """Show the dollars in a wallet, and its open offers. Default: your account."""
    from rackstream.invest.portfolios.account import AccountReader
    from rackstream.invest.portfolios.wallet import WalletState

    block = await run.platform.client.scanned_head()
    wallet = await WalletState.read(AccountReader(run.platform), owner or run.address, block)
    run.show(wallet.document, wallet.fact, *wallet.offer_tables)


@portfolio.reads("notices", has_account=True)
@click.argument("owner", metavar="[ADDRESS]", type=Wallet(), required=False)
async def list_notices(run: Run, owner: Address | None) -> None:
    """List the warnings and deadlines for an address, most urgent first. Default: your account."""
    from rackstream.invest.notices.schemas import notices_answer
    from rackstream.invest.portfolios.reader import PortfolioReader
    from rackstream.own.income.reader import newest_block

    owner = owner or run.address
    at = await newest_block(run.platform)
    reader = PortfolioReader(run.platform)
    notices = await reader.notices.read(at, await reader.accounts.read(at, owner))
    lines: list[str] = [notice.fact() for notice in notices]
    run.show(notices_answer(at.block, notices), *lines or [f"{owner} has no notices."])


@portfolio.reads("lost-key")
@click.argument("wallet", metavar="ADDRESS", type=Wallet())
async def lost_key(run: Run, wallet: Address) -> None:
    """Show what a lost wallet holds in each cluster, and who must act to recover it.

    This needs no key. Run it again after each step, to see the next one.
    """
    from rackstream.invest.portfolios.account import AccountReader
    from rackstream.invest.portfolios.lost_wallets import LostWalletReader
    from rackstream.own.income.reader import newest_block

    reader = LostWalletReader(AccountReader(run.platform))
    lost = await reader.read(await newest_block(run.platform), wallet)
    run.show(lost, *lost.lines())


@portfolio.idempotent("buy", signer="the buyer")
@click.option("--dollars", type=SixDecimals(), required=True, help="The maximum to spend.")
@click.option(
    "--operator-cap",
    type=click.IntRange(1, 100),
    default=40,
    show_default=True,
    metavar="PERCENT",
    help="The largest part of --dollars for one operator's clusters.",
)
@click.option(
    "--max-premium",
    type=click.IntRange(0),
    default=50,
    show_default=True,
    metavar="PERCENT",
    help="Skip offers that exceed book value by more than this.",
)
@click.option(
    "--name",
    default="",
    help="A name for this purchase. Use a new one to spend the same amount again.",
)
async def buy(run: Run, dollars: int, operator_cap: int, max_premium: int, name: str) -> None:
    """Spread an amount of dollars over the shares of several clusters, buying from open offers.

    If you run it again with the same --dollars and --name, it buys only what is still missing.
    """
    from rackstream.invest.portfolios.plans import Purchase, PurchasePlanner
    from rackstream.invest.portfolios.reader import PortfolioReader
    from rackstream.invest.portfolios.schemas import purchase_answer
    from rackstream.invest.trades.tally import Tally

    planner = PurchasePlanner(PortfolioReader(run.platform))
    purchase = Purchase(run.address, dollars, operator_cap, max_premium, name)
    proposal = await planner.propose(purchase)
    run.show(purchase_answer(proposal))

    async def replan() -> Plan:
        return await planner.plan(await planner.propose(purchase))

    sent = await run.send(replace(await planner.plan(proposal), replan=replan))
    if trades := sent.events(run.platform.contract("ShareMarket"), "Traded"):
        run.say(Tally().plus(trades).describe(buys=True))
