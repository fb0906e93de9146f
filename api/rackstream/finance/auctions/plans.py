"""Plans the transactions that open and close an auction, and that place and withdraw bids."""

from collections.abc import Mapping
from typing import Final

from rackstream.chain.plan import NEXT_BLOCK, Plan, Step, unrepeated
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Conflict, ContractReverted
from rackstream.domain.formatting import at_least, cents, dollars, price, utc
from rackstream.domain.terms import OrderTerm, TermKind, grave_risk, ordinary_risk, standing
from rackstream.domain.types import DAY_SECONDS, Address
from rackstream.finance.auctions.messages import (
    describe_division,
    describe_hand_over,
    describe_stage,
)
from rackstream.finance.auctions.reader import Sale, Stage, enforceable_loan, read_sale
from rackstream.finance.loans.reader.vehicles import divide_price, facilities_of, facility_of
from rackstream.own.shares.lost_payees import names_of, require_safe_payee
from rackstream.sell.prepayments.messages import describe_for_bidder

_BINDING: Final = (
    "You pay the whole bid now. You can withdraw it only if you are outbid, or if the auction is"
    " not closed in time, at most 18 days after its end."
)
_ENFORCED: Final = standing(
    "Once no loan is in default, anybody can end the auction without a sale."
)
_OUTSIDE: Final = "Machines and legal title pass outside the chain."
_LAST_CALL: Final = (
    "This sells nothing yet. For one more day, anybody can bid or cure the default. Then somebody"
    " must close the auction within three days."
)
_NEEDS_CALL: Final = standing(
    "The sale takes two more transactions: a last call from the last day of bidding on, and the"
    " closing one to four days later. Keepers send both, and so does `rackstream auction close`."
)


class BidRefused(Conflict):
    """The action is not allowed at the auction's current stage."""

    code = "bid-refused"


async def enforce(
    platform: Platform, lender: Address, cluster_id: int, rank: int | None, bid_usd6: int
) -> Plan:
    """Plan to open an auction with a first bid, because a loan is in default. `rank` selects the
    loan; the default is the most senior defaulted loan that the lender may enforce.

    Raises NotFound, BidRefused, InsufficientFunds, ContractReverted.
    """
    sale, _ = await read_sale(platform, cluster_id)
    auction = sale.auction
    now = await platform.now()
    if sale.lot is not None and sale.bids[-1].bidder == lender and sale.stage(now) is Stage.BIDDING:
        return Plan(note=f"You have opened this auction already. {describe_stage(sale, now)}")
    if sale.stage(now) is not Stage.NONE:
        raise _refusal("an auction was already opened for this cluster", sale, now)
    named = [await facility_of(sale.vehicle, rank)] if rank else await facilities_of(sale.vehicle)
    defaulted = [loan.address for loan in named if await loan.is_in_default(block=NEXT_BLOCK)]
    if not defaulted:
        subject = f"loan {rank} is not" if rank else f"no loan of cluster {cluster_id} is"
        raise BidRefused(
            f"{subject} in default, so lenders cannot force a sale of the cluster", value=cluster_id
        )
    facility = await enforceable_loan(sale, lender, defaulted, NEXT_BLOCK)
    if facility is None:
        fields = {"caller": lender, "facility": defaulted[0]}
        raise await _naming_loan(sale, "Auction_CannotEnforce", fields)
    text = f"Open the auction of cluster {cluster_id}, with a first bid of {price(bid_usd6)}."
    step = auction.step("enforce", facility, bid_usd6, text=text)
    if bid_usd6 < sale.opening_bid_usd6:
        await _require_seniors_repaid(platform, sale, lender, step)
    if bid_usd6 < sale.floor_usd6:
        outcome = f"Nothing is sold unless a bid reaches the floor, {at_least(sale.floor_usd6)}."
    else:
        outcome = "Without a higher bid, you buy the cluster."
    return Plan.of(
        await _approval(platform, sale, lender, bid_usd6),
        step,
        terms=[
            f"Others can bid for 30 days. {outcome}",
            *await _terms(platform, sale, bid_usd6, await sale.vehicle.read("prospectus")),
            "The cluster then retires, and debt that the price does not cover stays unpaid.",
            _ENFORCED,
            *([] if await auction.last_call_ends_at() is None else [_NEEDS_CALL]),
        ],
        invests_in=[cluster_id],
        title=f"Force the sale, with a bid of {price(bid_usd6)}",
    )


async def _require_seniors_repaid(
    platform: Platform, sale: Sale, lender: Address, step: Step
) -> None:
    """Let the contract judge a low first bid, since it distributes pending income first."""
    try:
        await platform.client.call(sale.auction.address, step.data, sender=lender, block=NEXT_BLOCK)
    except ContractReverted as revert:
        # Other errors can come from the approval, which is not sent yet.
        if revert.name == "Auction_LendersUnpaid":
            fields = {**revert.arguments, "openingBidUsd6": sale.opening_bid_usd6}
            raise await _naming_loan(sale, revert.name, fields) from None


async def _naming_loan(sale: Sale, error: str, fields: Mapping[str, object]) -> ContractReverted:
    rank = (await sale.vehicle.facilities()).index(fields["facility"]) + 1
    return ContractReverted(error, {**fields, "rank": rank})


@unrepeated
async def bid(platform: Platform, bidder: Address, cluster_id: int, bid_usd6: int) -> Plan:
    """Plan a bid. Raises NotFound, BidRefused, InsufficientFunds, ContractReverted."""
    sale, _ = await read_sale(platform, cluster_id)
    lot = sale.lot
    now = await platform.now()
    if lot is None or sale.stage(now) is not Stage.BIDDING:
        raise _refusal("nobody can bid now", sale, now)
    leads = f"You already lead with {price(lot.bid_usd6)}." if lot.bidder == bidder else None
    if leads and lot.bid_usd6 == bid_usd6:
        return Plan(note=leads)
    if bid_usd6 < sale.min_bid_usd6:
        fields = {"bidUsd6": bid_usd6, "minimumUsd6": sale.min_bid_usd6}
        raise ContractReverted("Auction_BidTooLow", fields)
    paid_usd6 = lot.bid_usd6 if leads else 0
    approval = await _approval(platform, sale, bidder, bid_usd6 - paid_usd6)
    step = sale.auction.step(
        "bid", bid_usd6, text=f"Bid {price(bid_usd6)} for cluster {cluster_id}."
    )
    stage = f"{describe_stage(sale, now)} A late bid leaves a day for a higher one."
    terms: list[str] = [standing(stage)]
    terms += await _terms(platform, sale, bid_usd6, lot.document)
    if lot.facility:
        terms.append(_ENFORCED)
    return Plan.of(
        approval,
        step,
        terms=terms,
        done_before=leads,
        invests_in=[cluster_id],
        title=f"Bid {price(bid_usd6)} for the cluster",
    )


async def close(platform: Platform, sender: Address, cluster_id: int) -> Plan:
    """Plan the next step that ends an auction: the last call of a forced sale, the sale to the top
    bidder, or the end without a sale. Raises NotFound, and BidRefused if it is too early, or if
    money that anybody can move now could still prevent the sale."""
    sale, _ = await read_sale(platform, cluster_id)
    now = await platform.now()
    if sale.lot is None:
        return Plan(note=describe_stage(sale, now))
    step = ending(sale, now)
    if step is None:
        raise _refusal("the auction cannot be closed yet", sale, now)
    if not sale.can_sell(now) or sale.division is None:
        return Plan.of(step)
    curable = own_cure(sale)
    reasons = curable, low_bid(sale) or await pause(platform)
    risks = [grave_risk(f"{reason}.") for reason in reasons if reason]
    if sale.is_call_due(now):
        return Plan.of(step, terms=[_LAST_CALL, *risks], title="Make the last call")
    if curable and sale.appraisal and sale.appraisal.waiting.can_move:
        raise BidRefused(curable, value=sale.stage(now).value)
    outcome = f"The cluster is retired. The price pays {describe_division(sale.division)}."
    return Plan.of(step, terms=[outcome, *risks])


def own_cure(sale: Sale) -> str | None:
    """Return a reason not to close a forced auction that waiting money could end; else None."""
    appraisal = sale.appraisal
    if not (sale.lot and sale.lot.facility and appraisal and appraisal.could_cure_itself):
        return None
    return (
        f"{dollars(appraisal.waiting_usd6)} of the cluster’s income is not distributed yet, and"
        f" could end the loan default without a sale: run `rackstream auction cure"
        f" {sale.cluster_id}` first"
    )


def low_bid(sale: Sale) -> str | None:
    """Return a reason to delay closing if the top bid is far below book value; else None."""
    if sale.lot and (appraisal := sale.appraisal) and sale.lot.bid_usd6 < appraisal.fair_usd6:
        book = cents(appraisal.book_usd6)
        return (
            f"the bid is below {at_least(appraisal.fair_usd6)}, the lowest fair price for hardware"
            f" whose book value is {book}"
        )
    return None


async def pause(platform: Platform) -> str | None:
    """Return a reason to delay closing during a pause of income and for a day after; else None."""
    until = await platform.waterfall.read("inflowPausedUntil") + DAY_SECONDS
    reason = (
        "the platform paused incoming payments, and the delayed income could still bring the loan"
        f" out of default: wait until {utc(until)}"
    )
    return reason if await platform.now() < until else None


def describe_expiry(cluster_id: int) -> str:
    return f"End the auction of cluster {cluster_id} without a sale."


def ending(sale: Sale, now: int) -> Step | None:
    """Return the step that makes the last call of the running auction, closes it or expires it.
    None if none of them is possible yet."""
    lot = sale.lot
    stage = sale.stage(now)
    name = f"cluster {sale.cluster_id}"
    if sale.is_call_due(now):
        text = f"Make the last call in the auction of {name}."
        return sale.auction.step("callLast", text=text, skip_on="Auction_TooEarly")
    if lot is not None and stage is Stage.CLOSING:
        text = f"Sell {name} to {lot.bidder} for {price(lot.bid_usd6)}."
        return sale.auction.step("close", text=text, skip_on="Auction_NotRunning")
    if stage.ends_unsold:
        text = describe_expiry(sale.cluster_id)
        return sale.auction.step("expire", text=text, skip_on="Auction_NotRunning")
    return None


async def withdraw(platform: Platform, sender: Address, cluster_id: int, bidder: Address) -> Plan:
    """Plan to refund a bidder's bids that were outbid or have expired. Raises NotFound."""
    sale, _ = await read_sale(platform, cluster_id)
    names = await names_of(platform, cluster_id, bidder)
    steps = [withdrawal(sale, name) for name in names if name in sale.refundable_usd6]
    if not steps:
        return Plan(note=f"{bidder} has no losing bid to withdraw.")
    await require_safe_payee(platform, sender, cluster_id, bidder)
    return Plan.of(*steps)


def withdrawal(sale: Sale, bidder: Address) -> Step:
    text = f"Return {price(sale.refundable_usd6[bidder])} to {bidder}, or to its payee."
    return sale.auction.step("withdraw", bidder, text=text, skip_on="Auction_NothingToWithdraw")


async def _approval(platform: Platform, sale: Sale, bidder: Address, usd6: int) -> Step | None:
    """Return an approval for the part of a bid that the bidder's unclaimed refunds do not cover."""
    missing = usd6 - sale.refundable_usd6.get(bidder, 0)
    return await platform.approval(bidder, sale.auction, missing) if missing > 0 else None


async def _terms(platform: Platform, sale: Sale, bid_usd6: int, document: bytes) -> list[str]:
    block = (await platform.client.block()).number
    parts = await divide_price(platform, sale.vehicle, sale.cluster_id, bid_usd6, block)
    hand_over = describe_hand_over(document)
    wins = f"If it wins, it pays about {describe_division(parts)}."
    return [
        _BINDING,
        "This bid is below the floor, and cannot win." if bid_usd6 < sale.floor_usd6 else wins,
        OrderTerm(hand_over, TermKind.STANDING, gist=_OUTSIDE)
        if any(document)
        else ordinary_risk(hand_over),
        *describe_for_bidder(sale.prepaid),
    ]


def _refusal(text: str, sale: Sale, now: int) -> BidRefused:
    reason = describe_stage(sale, now).removesuffix(".")
    if sale.stage(now).ends_unsold:
        reason += f". First run `rackstream auction close {sale.cluster_id}`"
    return BidRefused(f"{text}. {reason}", value=sale.stage(now).value)
