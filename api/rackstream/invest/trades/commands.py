"""Defines the command `rackstream trade`, which buys and sells shares and manages offers."""

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Final, TypedDict, Unpack

import click

from rackstream.base.option_names import option, uses_keywords
from rackstream.base.tables.options import layout_option
from rackstream.domain.formatting import UNIT
from rackstream.domain.types import EPOCH_SECONDS
from rackstream.kit.cli.nouns import Noun
from rackstream.kit.cli.options import (
    SHARES,
    InputFile,
    SixDecimals,
    Wallet,
    cluster_argument,
    option_group,
)

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from pathlib import Path

    from rackstream.base.tables.layout import Layout
    from rackstream.chain.plan import Plan
    from rackstream.domain.types import Address
    from rackstream.invest.trades.list_sales import Allocation
    from rackstream.invest.trades.plans.planner import TradePlanner
    from rackstream.kit.cli.parts import Part
    from rackstream.kit.cli.run import Run

OFFERS_SHOWN: Final = 20
TRADES_SHOWN: Final = 20

DEFAULT_HOURS: Final = 24
LIST_HOURS: Final = 168
OFFER_HOURS: Final = (1, 720)

trade = Noun("trade", "Buy and sell shares.")


@trade.reads("list", batches=True)
@cluster_argument
@click.option(
    "--all", "shows_all", is_flag=True, help="Show all offers, not only the best 20 per side."
)
async def list_market(
    run: Run,
    cluster_id: int,
    with_offers: bool = True,
    with_trades: bool = True,
    shows_all: bool = False,
) -> None:
    """List a cluster's open offers, the best price first, and its newest trades."""
    from rackstream.base.schemas import AnswerBlock
    from rackstream.invest.trades import schemas, tables
    from rackstream.invest.trades.reader import ShareOfferReader

    platform = run.platform
    await platform.cluster(cluster_id)
    reader = ShareOfferReader(platform)
    block = await platform.client.scanned_head()
    posted = (await reader.history(block.number)).open_offers(await platform.now(), cluster_id)
    offers = await reader.covered(posted, block.number)
    trades = await reader.trades(cluster_id, block.number, TRADES_SHOWN)
    collateral = await reader.collateral.for_sale(block, cluster_id) if with_offers else []
    document = {
        "block": AnswerBlock.from_record(block),
        "offers": [schemas.listed_offer(offer) for offer in offers],
        "collateral": [schemas.ListedCollateral.from_record(sale) for sale in collateral],
        "trades": [schemas.listed_trade(done) for done in trades],
    }
    parts: list[Part] = []
    if with_offers:
        sales = [offer for offer in offers if offer.terms.is_sale]
        bids = [offer for offer in offers if not offer.terms.is_sale]
        shown = offers if shows_all else sales[:OFFERS_SHOWN] + bids[:OFFERS_SHOWN]
        parts.append(tables.offers_table(cluster_id, shown))
        if len(shown) < len(offers):
            rest = "The returned list has all" if uses_keywords() else "Add --all to see all"
            parts.append(f"These are the best {len(shown)} offers. {rest} {len(offers):,}.")
    if collateral:
        command = collateral[0].command(collateral[0].units)
        parts += [tables.collateral_table(collateral), f"To buy the cheapest: `{command}`"]
    if with_trades:
        parts.append(tables.trades_table(cluster_id, trades))
    run.show(document, *parts)


class TradeTerms(TypedDict):
    """The options of `buy` and `sell`, in 10⁻⁶ shares and 10⁻⁶ dollars."""

    cluster_id: int
    shares: int | None
    dollars: int | None
    price: int | None
    hours: int
    min_shares: int | None
    taker: Address | None
    again: bool


_offer_options = option_group(
    cluster_argument,
    click.option("--shares", type=SHARES, help="Number of shares."),
    click.option("--dollars", type=SixDecimals(), help="The maximum amount; replaces --shares."),
    click.option(
        "--price",
        type=SixDecimals(),
        help="Dollars per share. With it, you post an offer that waits for a taker.",
    ),
    click.option(
        "--hours",
        type=click.IntRange(*OFFER_HOURS),
        default=DEFAULT_HOURS,
        show_default=True,
        help="How long the offer is open.",
    ),
    click.option("--min-shares", type=SHARES, help="The smallest trade that you accept."),
    click.option("--taker", type=Wallet(), help="The only account that may take it."),
)


@trade.offers("sell", signer="the seller")
@_offer_options
async def sell(run: Run, **terms: Unpack[TradeTerms]) -> None:
    """Sell shares now, to the best offers. With --price, post an offer of your own.

    Offered shares stay in your wallet until somebody takes the offer.
    """
    await _trade(run, is_sale=True, **terms)


@trade.offers("buy", signer="the buyer")
@_offer_options
async def buy(run: Run, **terms: Unpack[TradeTerms]) -> None:
    """Buy shares now, from the best offers. With --price, post an offer of your own.

    Offered dollars stay in your wallet until somebody takes the offer.
    """
    await _trade(run, is_sale=False, **terms)


@trade.idempotent("sell-list", signer="the seller")
@cluster_argument
@click.argument("file", type=InputFile())
@click.option("--price", type=SixDecimals(), required=True, help="Dollars per share.")
@click.option(
    "--hours",
    type=click.IntRange(*OFFER_HOURS),
    default=LIST_HOURS,
    show_default=True,
    help="How long new offers are open.",
)
@layout_option("wallet=NAME,shares=NAME")
async def sell_list(
    run: Run, cluster_id: int, file: Path, price: int, hours: int, layout: Layout
) -> None:
    """Make a private offer to each investor of a list, and show who has paid.

    FILE is a CSV file or a workbook with the columns wallet and shares. Each number is the total
    that the investor buys from you in private offers. So you can repeat the command: it keeps open
    offers, and renews only what is unpaid. To only see who has paid, add --dry-run.
    """
    from rackstream.base.tables.questions import read_asking
    from rackstream.invest.trades.list_prices import require_price
    from rackstream.invest.trades.list_sales import ListSale
    from rackstream.invest.trades.plans.list_planner import ListPlanner
    from rackstream.own.shares.allocations import read_allocations
    from rackstream.own.shares.names import read_names

    find = run.connection.find_signer
    listed = read_asking(partial(read_allocations, file, find=find), layout, can_ask=run.can_ask)
    require_price(listed, price, layout)
    columns = {key: heading for key, heading in layout.columns.items() if key == "wallet"}
    of_wallets = replace(layout, columns=columns)
    names = read_names(file, of_wallets, find=find, say=run.warn, is_required=False)
    for note in (*listed.notes, *listed.terms):
        run.warn(note)
    sale = ListSale(
        seller=run.address,
        cluster_id=cluster_id,
        units=listed,
        rows=listed.rows,
        price_usd6=price,
        expires_at=await run.platform.now() + hours * EPOCH_SECONDS,
    )
    planner = ListPlanner(run.platform, sale)
    if run.mode.dry_run:
        _show_sale(run, cluster_id, await planner.allocations(), names)
    await run.send(planner.plan)
    if not run.mode.dry_run:
        _show_sale(run, cluster_id, await planner.allocations(), names)


def _show_sale(
    run: Run, cluster_id: int, allocations: Sequence[Allocation], names: Mapping[Address, str]
) -> None:
    from rackstream.invest.trades import schemas, tables
    from rackstream.invest.trades.list_sales import describe_progress

    document = {"investors": [schemas.listed_allocation(row) for row in allocations]}
    run.show(document, tables.allocations_table(cluster_id, allocations, names))
    run.say(describe_progress(allocations))
    if any(row.open_offers for row in allocations):
        run.say("Investors pay with `rackstream trade take OFFER`, or on the cluster’s page.")


@trade.spends("take", signer="the seller or the buyer")
@click.argument("offer")
@click.option("--shares", type=SHARES, help="Number of shares. Default: all that are left.")
async def take(run: Run, offer: str, shares: int | None, again: bool) -> None:
    """Accept a specific offer to buy or sell shares.

    If your number of shares is not allowed, the command suggests the nearest numbers that are.
    """
    await _send(run, await _planner(run).take(run.address, offer, shares), again)


@trade.idempotent("cancel", signer="the offer's maker")
@click.argument("offer")
async def cancel(run: Run, offer: str) -> None:
    """Withdraw what is left of your offer."""
    await _send(run, await _planner(run).cancel(run.address, offer))


async def _trade(
    run: Run,
    *,
    is_sale: bool,
    cluster_id: int,
    shares: int | None,
    dollars: int | None,
    price: int | None,
    hours: int,
    min_shares: int | None,
    taker: Address | None,
    again: bool,
) -> None:
    from rackstream.invest.trades.orders import Order, cost_of, units_of
    from rackstream.invest.trades.plans.planner import OfferDraft
    from rackstream.invest.trades.tally import Tally

    if (shares is None) == (dollars is None):
        raise click.UsageError(f"give either {option('shares')} or {option('dollars')}")
    amount = shares or dollars or 0
    if price is not None:
        units = amount if dollars is None else amount * UNIT // (price or 1)
        draft = OfferDraft(
            cluster_id=cluster_id,
            is_sale=is_sale,
            shares=units,
            price_usd6=price,
            hours=hours,
            min_shares=min_shares or 0,
            taker=taker,
        )
        await _send(run, await _planner(run).post(run.address, draft), again)
        return
    if min_shares or taker or hours != DEFAULT_HOURS:
        raise click.UsageError(
            f"{option('hours')}, {option('min_shares')} and {option('taker')} apply only when you"
            f" post your own offer: add {option('price')}"
        )
    order = Order(cluster_id, not is_sale, amount, is_in_dollars=dollars is not None)
    plan, takes = await _planner(run).order(run.address, order)
    if trades := (await run.send(plan, again=again)).events(run.platform.contract("ShareMarket")):
        run.say(Tally().plus(trades).describe(buys=order.is_purchase))
    run.report(units=str(units_of(takes)), amountUsd6=cost_of(takes))


def _planner(run: Run) -> TradePlanner:
    from rackstream.invest.trades.plans.planner import TradePlanner

    return TradePlanner(run.platform)


async def _send(run: Run, plan: Plan, again: bool = False) -> None:
    from rackstream.invest.trades.reader import short_id
    from rackstream.invest.trades.tally import Tally

    sent = await run.send(plan, again=again)
    (event,) = sent.events(run.platform.contract("ShareMarket"))
    fields = {
        name: event.fields[name] for name in ("offerId", "amountUsd6") if name in event.fields
    }
    if event.name == "Traded":
        text = Tally().plus([event]).describe(buys=event.fields["buyer"] == run.address)
    else:
        verb = "posted" if event.name == "OfferPosted" else "cancelled"
        text = f"Offer {short_id(event.fields['offerId'])} is {verb}."
    run.say(text, **fields)
