"""Lists the notices about an account's offers: risks to open ones, and those that were taken."""

from collections import defaultdict
from collections.abc import Iterator, Sequence

from rackstream.domain.formatting import UNIT, cents, rough_price, rough_share_count, utc
from rackstream.domain.types import Address
from rackstream.invest.notices.notice import (
    ALERT,
    INFO,
    OUTCOME_SECONDS,
    WARNING,
    Action,
    Kind,
    Notice,
    see,
)
from rackstream.invest.portfolios.account import AccountReader, AccountReading
from rackstream.invest.portfolios.market.loan_notices import see_loan, withdraw_price
from rackstream.invest.portfolios.market.offers import OfferKind, OpenOffer
from rackstream.invest.share_loans.contract import ShareLoanId
from rackstream.invest.share_loans.reader.book import LoanEntry, PostedLoanOffer
from rackstream.invest.share_loans.reader.positions import LoanPosition
from rackstream.invest.trades.accrued_terms import is_material, left_out_down
from rackstream.invest.trades.book_value import read_balance_sheet
from rackstream.invest.trades.collateral import best_bargain
from rackstream.invest.trades.messages import estimate, total
from rackstream.invest.trades.reader import PostedShareOffer, ShareTrade, short_id
from rackstream.own.clusters.reader.blocks import BlockReader
from rackstream.own.shares.reader import transfer_refusal


def paying_offers(account: AccountReading) -> list[OpenOffer]:
    """Return the offers that put money into a cluster. A seller gains if its offer is taken after
    the shares have lost value."""
    return [offer for offer in account.offers if offer.kind is not OfferKind.SELL]


def warn_of_trouble(account: AccountReading, notices: Sequence[Notice]) -> Iterator[Notice]:
    """Name the offers to buy or lend in each cluster whose `notices` show serious trouble."""
    grave = (notice for notice in notices if notice.is_at_risk or notice.severity is ALERT)
    troubled = {notice.cluster_id for notice in grave}
    # Nobody can take an offer in a cluster that is sold.
    troubled -= {notice.cluster_id for notice in notices if notice.kind is Kind.SOLD}
    for offer in paying_offers(account):
        if offer.cluster_id in troubled:
            text = (
                f"Your offer to {offer.text} can be taken until {utc(offer.expires_at)}, although"
                " the shares may be worth much less now."
            )
            action = _cancel("Cancel it", account.owner, offer)
            yield Notice(Kind.OPEN_OFFER, ALERT, offer.cluster_id, text, action, key=offer.short_id)


async def read_offer_notices(
    accounts: AccountReader, reading: BlockReader, account: AccountReading
) -> list[Notice]:
    """Read the notices that do not depend on a cluster's trouble."""
    notices = []
    for offer in account.offers:
        if offer.kind is OfferKind.LEND:
            continue
        notices += await _warn_accrued(accounts, reading, account.owner, offer)
        if offer.kind is OfferKind.BUY:
            notices += await _warn_collateral(accounts, account, offer)
    notices += await _lapses(accounts, account)
    notices += await _lapsed_prices(accounts, account)
    return [*notices, *await _fills(accounts, account), *await _draws(accounts, account)]


def _cancel(label: str, owner: Address, offer: OpenOffer) -> Action:
    page = "share-loans" if offer.kind is OfferKind.LEND else "market"
    return Action(label, f"/portfolio/{owner}/{page}", offer.cancel_command)


async def _warn_accrued(
    accounts: AccountReader, reading: BlockReader, owner: Address, offer: OpenOffer
) -> list[Notice]:
    """Warn a seller whose price leaves out income. A buyer is at risk only on contracts before
    release 0.9.0, where an invoice streams within a day."""
    is_sale = offer.kind is OfferKind.SELL
    if not (is_sale or accounts.platform.deployment.is_before_0_9):
        return []
    sheet = (await read_balance_sheet(accounts.notices, reading, offer.cluster_id)).impaired()
    at = rough_price(offer.price_usd6)
    if is_sale and (usd6 := left_out_down(sheet, offer.left_units or 0, offer.price_usd6)):
        text = (
            f"Your offer to sell at {at} leaves out {cents(usd6)} of income that these shares have"
            f" already earned. Their book value is {estimate(sheet.per_share_down)} each."
        )
    elif not is_sale and is_material(sheet, offer.price_usd6):
        text = (
            f"A share has {estimate(sheet.part_down(sheet.income_usd6))} of accrued income."
            f" A seller can collect it first, and then take your offer to buy at {at}."
        )
    else:
        return []
    action = _cancel("Cancel it, if its price is wrong", owner, offer)
    return [
        Notice(Kind.ACCRUED_INCOME, WARNING, offer.cluster_id, text, action, key=offer.short_id)
    ]


async def _warn_collateral(
    accounts: AccountReader, account: AccountReading, bid: OpenOffer
) -> list[Notice]:
    """Tell a bidder of collateral that costs no more than the bid."""
    cluster_id = bid.cluster_id
    units = bid.covered_usd6 * UNIT // bid.price_usd6
    sales = await accounts.trades.collateral(account.block, cluster_id)
    # A loan's page suggests the best bid as a price, so an equal price counts.
    sale = best_bargain(
        sales, account.owner, units=units, price_usd6=bid.price_usd6, min_saving_usd6=0
    )
    if sale is None:
        return []
    text = (
        f"You offer to {bid.text}, and can buy {rough_share_count(sale.units)} of a loan’s"
        f" collateral at {rough_price(sale.price_usd6)} each. Offers are not matched: yours stays"
        " open if you do."
    )
    action = Action("Buy the collateral", sale.path, sale.command(units))
    loans = (await accounts.share_loans.book(account.block)).loans
    wallet = loans[ShareLoanId(cluster_id, sale.borrower)].wallet
    transfer = wallet, account.owner, min(units, sale.units)
    if await transfer_refusal(accounts.platform, cluster_id, *transfer):
        # The holding rules may allow another quantity, which the buyer must choose.
        command = f"rackstream share-loan view {cluster_id} --borrower {sale.borrower}"
        action = Action("See the collateral", sale.path, command)
    key = f"{bid.short_id}-{sale.borrower}"
    return [Notice(Kind.CHEAPER_COLLATERAL, WARNING, cluster_id, text, action, key=key)]


async def _lapses(accounts: AccountReader, account: AccountReading) -> list[Notice]:
    """Name the account's offers that an auction has ended, until they would have expired."""
    block = account.block
    offers: list[PostedShareOffer | PostedLoanOffer] = [
        *(await accounts.trades.book(block)).lapsed,
        *(await accounts.share_loans.book(block)).lapsed,
    ]
    return [
        _tell_lapse(offer)
        for offer in offers
        if offer.terms.maker == account.owner and block.time < offer.terms.expires_at
    ]


def _asking(account: AccountReading) -> list[LoanPosition]:
    """Return the loans whose collateral the account has offered at a price of its own."""
    return [loan for loan in account.borrowed if account.block.time < loan.stored.ask_until]


async def _lapsed_prices(accounts: AccountReader, account: AccountReading) -> list[Notice]:
    notices = []
    for loan in _asking(account):
        if await accounts.share_loans.reader.is_price_lapsed(loan.history, account.block):
            cluster_id, borrower = loan.history.id
            text = (
                f"Your price of {rough_price(loan.stored.ask_usd6_per_share)} for your collateral"
                " has lapsed, because an auction of the cluster has opened or ended since."
            )
            action = see_loan(loan)
            notices.append(Notice(Kind.LAPSED_OFFER, INFO, cluster_id, text, action, key=borrower))
    return notices


def warn_of_standing_prices(account: AccountReading, notices: Sequence[Notice]) -> Iterator[Notice]:
    """Before contract release 0.10.0, a price for collateral does not lapse in an auction."""
    auctioned = {notice.cluster_id for notice in notices if notice.kind is Kind.AUCTION}
    for loan in _asking(account):
        cluster_id, borrower = loan.history.id
        if cluster_id in auctioned:
            text = (
                f"Anybody can buy your collateral at {rough_price(loan.stored.ask_usd6_per_share)}"
                f" per share until {utc(loan.stored.ask_until)}, although the auction may pay more."
            )
            action = withdraw_price(loan)
            yield Notice(Kind.OPEN_OFFER, ALERT, cluster_id, text, action, key=borrower)


def _tell_lapse(offer: PostedShareOffer | PostedLoanOffer) -> Notice:
    cluster_id = offer.terms.cluster_id
    key = short_id(offer.id)
    text = (
        f"Nobody can take your offer {key} any more, because an auction of the cluster has opened"
        " or ended since you posted it. Check the price before you post a new one."
    )
    action = see(cluster_id, "See the auction", "/auction", "auction view")
    return Notice(Kind.LAPSED_OFFER, INFO, cluster_id, text, action, key=key)


async def _fills(accounts: AccountReader, account: AccountReading) -> list[Notice]:
    """Sum up the trades of each of the account's offers that was taken recently."""
    now = account.block.time
    book = await accounts.trades.book(account.block)
    by_offer = defaultdict[bytes, list[ShareTrade]](list)
    for _, trade in await accounts.trades.reader.trades_of(book, account.owner):
        if book.offers[trade.offer_id].terms.maker == account.owner:
            by_offer[trade.offer_id].append(trade)
    return [
        _tell_fill(book.offers[offer_id], trades, now)
        for offer_id, trades in by_offer.items()
        if now < trades[-1].time + OUTCOME_SECONDS
    ]


def _tell_fill(offer: PostedShareOffer, trades: Sequence[ShareTrade], now: int) -> Notice:
    terms = offer.terms
    units = sum(trade.shares for trade in trades)
    usd6 = sum(trade.amount_usd6 for trade in trades)
    verb = "sold" if terms.is_sale else "bought"
    each = rough_price(terms.price_usd6)
    amount = total(usd6, buys=not terms.is_sale)
    text = f"You {verb} {rough_share_count(units)} at {each}, for {amount}."
    if offer.is_open(now):
        text += f" Your offer is still open for {rough_share_count(offer.left)}."
    path = f"/portfolio/{terms.maker}#activity"
    action = Action("See your trades", path, f"rackstream portfolio view {terms.maker}")
    key = short_id(offer.id)
    since = trades[-1].time
    return Notice(Kind.FILLED_OFFER, INFO, terms.cluster_id, text, action, since=since, key=key)


async def _draws(accounts: AccountReader, account: AccountReading) -> list[Notice]:
    """Sum up the loans from each of the account's loan offers that was taken recently."""
    now = account.block.time
    book = await accounts.share_loans.book(account.block)
    entries = (entry for key in book.parties.of(account.owner) for entry in book.loans[key].entries)
    by_offer = defaultdict[bytes, list[LoanEntry]](list)
    for entry in entries:
        if entry.event.name == "Borrowed" and entry.event.fields["lender"] == account.owner:
            by_offer[entry.event.fields["offerId"]].append(entry)
    notices = (_tell_draw(book.offers[key], draws, now) for key, draws in by_offer.items())
    return [notice for notice in notices if notice.is_news(now)]


def _tell_draw(offer: PostedLoanOffer, draws: Sequence[LoanEntry], now: int) -> Notice:
    terms = offer.terms
    usd6 = sum(draw.event.fields["amountUsd6"] for draw in draws)
    text = f"You lent {cents(usd6)} against shares."
    if offer.is_open(now):
        text += f" Your offer is still open for {cents(offer.left_usd6)}."
    path = f"/portfolio/{terms.maker}/share-loans"
    action = Action("See your loans", path, f"rackstream share-loan list {terms.cluster_id}")
    key = short_id(offer.id)
    since = max(draw.time for draw in draws)
    return Notice(Kind.DRAWN_LOAN, INFO, terms.cluster_id, text, action, since=since, key=key)
