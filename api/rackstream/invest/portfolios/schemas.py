"""JSON models of positions, valuations and purchase plans, for the REST API and for `--json`."""

from collections.abc import Sequence
from datetime import date

from pydantic import Field

from rackstream.base.schemas import (
    Account,
    AnswerBlock,
    BigInteger,
    Bps,
    Hash,
    Model,
    Row,
    SignedInteger,
)
from rackstream.chain.views import Block
from rackstream.finance.auctions.reader import Stage
from rackstream.invest.portfolios.account import AccountReading
from rackstream.invest.portfolios.holdings.worth import Basis
from rackstream.invest.portfolios.ledger import EntryKind
from rackstream.invest.portfolios.market.bids import open_bids
from rackstream.invest.portfolios.market.offers import OfferKind
from rackstream.invest.portfolios.plans import Proposal
from rackstream.invest.portfolios.positions import Position, PositionKind, total_of
from rackstream.invest.portfolios.reader import Valuation
from rackstream.invest.portfolios.returns.annual import AnnualReturn
from rackstream.kit.json_fields import ShareAmount, UnixTime, Usd6Amount


class PositionAmounts(Model):
    """The amounts of a position. Without transfers, its gain is current value + taken out −
    paid."""

    paid_usd6: Usd6Amount
    returned_usd6: BigInteger = Field(
        description="The capital that has come back from sales of shares or hardware, refunds and"
        " loan repayments, in 10⁻⁶ dollars. If the position is a debt, this is the amount"
        " borrowed."
    )
    income_usd6: BigInteger = Field(
        description="The income or interest earned so far, claimed or not, in 10⁻⁶ dollars."
    )
    book_usd6: SignedInteger = Field(
        description="The position's book value, in 10⁻⁶ dollars. A debt is negative."
    )
    bid_usd6: SignedInteger = Field(
        description="What the position would fetch if sold to today's bidders, in 10⁻⁶ dollars. If"
        " the cluster is in default, this is based on the bids for its hardware. Otherwise,"
        " loans and subscriptions have no bids."
    )
    unbid_units: BigInteger = Field(
        description="The shares that would remain unsold after filling all open bids, in 10⁻⁶"
        " shares."
    )
    value_usd6: SignedInteger = Field(
        description="The book value plus unclaimed money, in 10⁻⁶ dollars."
    )
    taken_out_usd6: SignedInteger = Field(
        description="The income and returned capital that the owner has already received, in"
        " 10⁻⁶ dollars."
    )
    current_value_usd6: SignedInteger = Field(
        description="The position's current value: the lower of cost and book value, plus"
        " unclaimed money, in 10⁻⁶ dollars. During a loan default, the cluster's hardware counts"
        " for no more than its auction price."
    )
    current_gain_usd6: SignedInteger | None = Field(
        description="The total gain or loss, including income, based on `currentValueUsd6`, in"
        " 10⁻⁶ dollars. Null if the cost is unknown."
    )
    paid_back_bps: int | None = Field(
        description="How much of the investment has come back as income and returned money, in"
        " basis points. Excludes borrowed money. Null if nothing was invested."
    )
    invested_usd6: BigInteger = Field(
        description="The amount invested, in 10⁻⁶ dollars. Unlike `paidUsd6`, it excludes"
        " refunds that were paid, and repayments of the owner's own debts."
    )
    lost_usd6: BigInteger = Field(
        description="The capital lost when the cluster retired: the amount invested or lent that"
        " was not paid back, in 10⁻⁶ dollars. Earlier income is not deducted. It includes an"
        " advance that a supplier keeps for missing GPUs."
    )


class ListedPosition(PositionAmounts):
    kind: PositionKind
    cluster_id: int
    units: ShareAmount
    basis: Basis = Field(description="The valuation method behind `currentValueUsd6`.")
    notes: list[str]
    is_in_default: bool


class ListedEntry(Row):
    """How one transaction changed the address's shares and dollars. Outflows are negative."""

    time: UnixTime
    cluster_id: int
    kind: EntryKind
    units: SignedInteger = Field(
        description="The change in the number of shares held, in 10⁻⁶ shares. For a loan, these"
        " are the ERC-4626 shares that a lender gets for a deposit."
    )
    amount_usd6: SignedInteger = Field(
        description="The money received, in 10⁻⁶ dollars. Negative if the address paid it."
    )
    transaction: Hash


class AnnualReturnAnswer(Model):
    """The internal rate of return of the shares and the loans to clusters."""

    irr_bps: int | None = Field(
        description="The annual internal rate of return, in basis points. Null if unknown."
    )
    since: int | None = Field(
        description="The time of the first investment, in Unix seconds. Null if none is known."
    )
    note: str | None = Field(
        description="A note on what the return leaves out, or why it is unknown. Null if there is"
        " nothing to say."
    )


class ListedOpenOffer(Row):
    """The unfilled part of an address's offer to trade shares, or to lend against them."""

    offer_id: Hash
    kind: OfferKind
    cluster_id: int
    left_units: BigInteger | None = Field(
        description="The shares that are not traded yet, in 10⁻⁶ shares. Null for a loan offer."
    )
    price_usd6: BigInteger = Field(
        description="The price of a whole share, or the most that is lent against one, in 10⁻⁶"
        " dollars."
    )
    share_cover_usd6: BigInteger | None = Field(
        description="The value of a whole share as collateral, in 10⁻⁶ dollars. Null if it is"
        " unknown, and for an offer to sell or buy."
    )
    left_usd6: BigInteger = Field(
        description="The money that changes hands if the rest is taken, in 10⁻⁶ dollars."
    )
    covered_usd6: BigInteger = Field(
        description="The part of `leftUsd6` that can be taken now, given the address's balance and"
        " token allowance, in 10⁻⁶ dollars."
    )
    is_overlapping: bool = Field(
        description="Whether this offer to sell or buy rests on the same shares or dollars as"
        " another in its cluster, so that they cannot all be taken."
    )
    expires_at: UnixTime


class ListedOpenBid(Row):
    """An address's leading bid in the auction of a cluster."""

    cluster_id: int
    amount_usd6: BigInteger = Field(
        description="The money that the auction holds, in 10⁻⁶ dollars."
    )
    ends_at: int = Field(description="When bidding ends, in Unix seconds.")
    stage: Stage = Field(description="The auction's stage.")
    is_below_floor: bool = Field(description="Whether the bid is too low to buy the cluster.")


class PositionsAnswer(Model):
    block: AnswerBlock
    claimable_usd6: BigInteger = Field(
        description="All money that the address can claim now, income or otherwise, in 10⁻⁶"
        " dollars."
    )
    total: PositionAmounts
    annual_return: AnnualReturnAnswer
    positions: list[ListedPosition]
    open_offers: list[ListedOpenOffer] = Field(
        description="The address's open offers, by cluster. They are no part of `total`."
    )
    open_bids: list[ListedOpenBid] = Field(
        description="The address's leading bids in auctions, by cluster. They are no part of"
        " `total`. A bid that was outbid is part of `claimableUsd6` instead."
    )
    trades: list[ListedEntry] = Field(
        description="The transactions that changed the address's positions, oldest first."
    )


class ListedExposure(Row):
    name: str = Field(
        description="The operator, region or GPU model that this group has in common."
    )
    cluster_ids: list[int]
    book_usd6: BigInteger = Field(
        description="The book value of this group's shares, in 10⁻⁶ dollars."
    )
    part_bps: Bps = Field(
        description="This group's part of the portfolio's book value, in basis points, rounded"
        " down."
    )


class ConvertedAmounts(Model):
    """Amounts in another currency, rounded down to eight decimals. They are null if no current
    exchange rate is known."""

    currency: str
    source: str = Field(description="The file that the exchange rate comes from.")
    rate_day: date | None = Field(description="The date of the exchange rate.")
    book: str | None = Field(description="The portfolio's book value, in `currency`.")
    claimable: str | None = Field(description="The money that can be claimed now, in `currency`.")
    daily: str | None = Field(description="The expected income per day, in `currency`.")


class ValuationAnswer(Model):
    """The book value of an address's shares, in total and by operator, region and GPU model."""

    block: AnswerBlock
    book_usd6: BigInteger = Field(
        description="The book value of all the address's shares, in 10⁻⁶ dollars: their part of"
        " the depreciated hardware, the reserves and the accrued income, less loans and unpaid"
        " running costs."
    )
    claimable_usd6: BigInteger = Field(
        description="All money that the address can claim now, income or otherwise, in 10⁻⁶"
        " dollars."
    )
    income_per_day_usd6: BigInteger | None = Field(
        description="The expected income per day, in 10⁻⁶ dollars: a forecast from each cluster's"
        " last 30 paid days. Null if unknown, as on a cluster's first day."
    )
    operators: list[ListedExposure] = Field(
        description="The portfolio's book value by operator. On older contracts, a cluster with"
        " several operators counts for each."
    )
    regions: list[ListedExposure]
    gpu_models: list[ListedExposure]
    converted: ConvertedAmounts | None = Field(
        description="The amounts in the requested `currency`. Null if none was requested."
    )


class PlannedTrade(Model):
    cluster_id: int
    operators: list[Account]
    offer_id: Hash
    units: ShareAmount
    price_usd6: BigInteger = Field(description="Price of a whole share, in 10⁻⁶ dollars.")
    book_usd6: BigInteger = Field(description="Book value of a whole share, in 10⁻⁶ dollars.")
    cost_usd6: Usd6Amount


class PurchaseAnswer(Model):
    """A purchase spread across clusters. Its budget is the sum of the three `…Usd6` fields."""

    block: AnswerBlock
    spent_usd6: BigInteger = Field(
        description="The amount that earlier trades of this purchase have spent, in 10⁻⁶ dollars."
    )
    cost_usd6: BigInteger = Field(
        description="The total cost of the planned trades, in 10⁻⁶ dollars."
    )
    unplaced_usd6: BigInteger = Field(
        description="The part of the budget that remains unspent after the planned trades, in 10⁻⁶"
        " dollars."
    )
    trades: list[PlannedTrade]
    notes: list[str]


def positions_answer(
    account: AccountReading, positions: Sequence[Position], annual_return: AnnualReturn
) -> PositionsAnswer:
    return PositionsAnswer.from_record(
        block=account.block,
        claimable_usd6=account.page.claimable.usd6 + account.due_usd6,
        total=total_of(positions),
        annual_return=annual_return,
        positions=positions,
        open_offers=account.offers,
        open_bids=open_bids(account),
        trades=[
            ListedEntry.from_record(entry, amount_usd6=entry.usd6, transaction=entry.tx_hash)
            for entry in account.entries
        ],
    )


def valuation_answer(block: Block, valuation: Valuation) -> ValuationAnswer:
    operators, regions, gpu_models = (
        [
            ListedExposure.from_record(
                exposure, part_bps=exposure.book_usd6 * 10_000 // (valuation.book_usd6 or 1)
            )
            for exposure in exposures
        ]
        for exposures in valuation.concentration.values()
    )
    converted = None
    rate = valuation.rate
    if valuation.rates:
        amounts = valuation.book_usd6, valuation.claimable_usd6, valuation.income_per_day_usd6
        book, claimable, daily = (
            f"{rate.convert_down(usd6):f}" if rate and usd6 is not None else None
            for usd6 in amounts
        )
        converted = ConvertedAmounts.from_record(
            valuation.rates, rate_day=rate and rate.day, book=book, claimable=claimable, daily=daily
        )
    return ValuationAnswer.from_record(
        valuation,
        block=block,
        operators=operators,
        regions=regions,
        gpu_models=gpu_models,
        converted=converted,
    )


def purchase_answer(proposal: Proposal) -> PurchaseAnswer:
    trades = [
        PlannedTrade.from_record(
            take,
            cluster_id=cluster.id,
            operators=cluster.operators,
            offer_id=take.offer.id,
            price_usd6=take.offer.terms.price_usd6,
            book_usd6=cluster.book_usd6,
        )
        for cluster, takes in proposal.takes.items()
        for take in takes
    ]
    return PurchaseAnswer.from_record(proposal, trades=trades)
