"""Builds the messages about auctions that the terminal and the web pages show."""

from collections.abc import Iterator

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.views import WaterfallState
from rackstream.domain.formatting import UNIT, at_least, cents, dollars, price, utc, whole_dollars
from rackstream.finance.auctions.reader import Appraisal, Sale, Stage
from rackstream.finance.auctions.schedule import CALL_CLOSING_SECONDS
from rackstream.finance.auctions.waiting import MIN_USD6, WaitingMoney
from rackstream.finance.loans.reader.vehicles import PriceDivision
from rackstream.sell.prepayments.messages import describe_for_bidder


def describe_stage(sale: Sale, now: int) -> str:
    lot = sale.lot
    stage = sale.stage(now)
    if stage is Stage.SOLD:
        return f"The cluster was sold to {sale.bids[0].bidder} {sale.cause}."
    if lot is None:
        if sale.number:
            return f"No auction is running. The last one sold nothing.{_lower_floor(sale, now)}"
        return "No auction is running."
    if stage is Stage.FAILED:
        return f"No bid reached the floor. Anybody can end the auction.{_lower_floor(sale, now)}"
    if stage is Stage.OVERDUE:
        return "The auction was not closed in time. Anybody can end it, which frees the bid."
    if stage is Stage.CURED:
        return "The enforced default is cured. Anybody can end the auction, which frees the bid."
    reason = (
        "Lenders are enforcing a default."
        if lot.facility
        else "The cluster is being sold by consent."
    )
    bidding = f"Bidding ends {utc(lot.ends_at)}." if now < lot.ends_at else "Bidding has ended."
    return f"{reason} {bidding} {describe_next_step(sale, now)}".rstrip()


def describe_next_step(sale: Sale, now: int) -> str:
    """Say what somebody must do to complete a sale, and when. Empty if only bids matter so far."""
    if not sale.can_sell(now):
        return ""
    schedule = sale.schedule
    start = schedule.next_step_from(now)
    until = utc(schedule.next_step_until(now))
    when = f"between {utc(start)} and {until}" if now < start else f"by {until}"
    if schedule.needs_call(now):
        return (
            f"Somebody must make the last call {when}. It leaves a day to bid or to cure the"
            " default, and then three days to close the sale."
        )
    if schedule.is_called(now):
        is_final = schedule.next_step_until(now) == schedule.lapses_at
        otherwise = "it lapses" if is_final else "it needs another call"
        return f"The last call was made. Somebody must close the sale {when}, or {otherwise}."
    return "" if now < start else f"It must close {when}."


def _lower_floor(sale: Sale, now: int) -> str:
    until = sale.lower_floor_until(now)
    return f" The next floor is lower, if that auction starts by {utc(until)}." if until else ""


def describe_hand_over(document: bytes) -> str:
    """Say how a buyer gets the GPUs. `document` is the SHA-256 of the terms of sale, or zeros."""
    if not any(document):
        return (
            "There are no terms of sale: no prospectus or other document says how the buyer gets"
            " the machines and their legal title. No contract can hand them over."
        )
    return (
        "Machines and legal title pass outside the chain, by the terms of sale with the SHA-256"
        f" {document.hex()}."
    )


def describe_opening_bid(sale: Sale) -> str:
    if not sale.opening_bid_usd6:
        return "The first bid can be 0."
    return (
        "The first bid must cover the more senior loans, which are not in default:"
        f" {dollars(sale.opening_bid_usd6)} with interest. The auction holds it until it is outbid,"
        " or the auction ends."
    )


def describe_division(parts: PriceDivision) -> str:
    return (
        f"{dollars(parts.lenders_usd6)} to the lenders, {dollars(parts.operator_usd6)} to the"
        f" operator, {dollars(parts.holders_usd6)} to the holders"
    )


def describe_per_share(parts: PriceDivision, supply: int) -> str:
    """Format the holders' proceeds per share, rounded down to a hundredth of a cent."""
    usd6 = parts.holders_usd6 * UNIT // (supply or 1) // 100 * 100
    return f"{price(usd6)} per share"


def describe_appraisal(appraisal: Appraisal) -> str:
    fair = at_least(appraisal.fair_usd6)
    cure = at_least(appraisal.cure_usd6)
    text = f"Keepers close no auction below {fair}, but anybody else can."
    if appraisal.is_floor:
        text = f"The floor is {fair}: nothing is sold for less. A failed auction lowers it by 25 %."
    if not appraisal.cure_usd6:
        return text
    curing = f"Curing the default costs {cure} today. Anybody can repay that."
    if appraisal.waiting.can_move:
        curing = describe_own_cure(appraisal.rest_usd6)
    return " ".join(filter(None, [text, describe_waiting(appraisal.waiting.money), curing]))


def describe_waiting(money: WaitingMoney) -> str:
    """Name the cluster's money that has not been distributed. Empty if there is none."""
    parts = list_waiting(money)
    return f"The cluster’s own money is waiting: {parts}." if parts else ""


def list_waiting(money: WaitingMoney) -> str:
    amounts = {
        "unsettled rent": money.rent_usd6,
        "recent rent that needs the reporters’ statement": money.recent_rent_usd6,
        "due prepayments": money.prepaid_usd6,
        "stuck payments": money.stuck_usd6,
        "undistributed income": money.undistributed_usd6,
    }
    return "; ".join(
        f"{whole_dollars(usd6)} of {name}" for name, usd6 in amounts.items() if usd6 >= MIN_USD6
    )


def describe_own_cure(rest_usd6: int) -> str:
    if not rest_usd6:
        return "Anybody can distribute it, which should end the default."
    return (
        f"Anybody can distribute it. About {at_least(rest_usd6)} more would then end the default"
        " for a day. Whoever pays that does not get it back."
    )


def describe_sale(sale: Sale, now: int) -> Iterator[str]:
    yield describe_stage(sale, now)
    if sale.lot is not None:
        yield describe_hand_over(sale.document)
    elif sale.defaulted and not sale.is_sold:
        for rank in sale.defaulted:
            yield f"Loan {rank} is in default: its agent can run `rackstream auction enforce`."
        yield describe_opening_bid(sale)
    if sale.stage(now) is Stage.BIDDING:
        yield f"The next bid is at least {at_least(sale.min_bid_usd6)}."
    if sale.division is not None and not sale.is_below_floor:
        name = "The price paid" if sale.is_sold else "The leading bid would pay"
        yield f"{name} {describe_division(sale.division)}."
    if appraisal := sale.appraisal:
        yield f"The book value is {cents(appraisal.book_usd6)}. {describe_appraisal(appraisal)}"
    yield from describe_for_bidder(sale.prepaid)
    for bid in sale.bids:
        yield f"  {utc(bid.at)}  {bid.bidder}  {price(bid.amount_usd6)}"
    for bidder, usd6 in sale.refundable_usd6.items():
        yield f"{bidder} can withdraw {price(usd6)}."


def describe_reserve(income: WaterfallState, ends_at: int | None, *, is_final: bool) -> str | None:
    """Say when a retired cluster's reserve is paid out. `ends_at` is the end of its last hour, and
    `is_final` says whether that hour has its final report."""
    usd6 = income.reserve_assigned - income.reserve_drawn
    if not (usd6 and ends_at):
        return None
    when = "now" if is_final else f"once the hour that ends at {utc(ends_at)} has its final report"
    return (
        f"Its reserve of {dollars(usd6)} is still to be paid out. Anybody can distribute it {when}."
    )


def describe_outcome(event: DecodedEvent) -> str:
    fields = event.fields
    match event.name:
        case "BidPlaced":
            return (
                f"You lead with {price(fields['bidUsd6'])}. Bidding ends {utc(fields['endsAt'])}."
            )
        case "LastCallMade":
            start = fields["closesFromAt"]
            return (
                "The last call is made. Nothing is sold yet: close the auction between"
                f" {utc(start)} and {utc(start + CALL_CLOSING_SECONDS)}."
            )
        case "AuctionClosed":
            return f"The cluster is sold to {fields['buyer']} for {price(fields['priceUsd6'])}."
        case "AuctionExpired":
            return f"Nothing is sold. {fields['bidder']} can withdraw {price(fields['bidUsd6'])}."
        case _:
            return f"{price(fields['amountUsd6'])} paid to {fields['payee']}."
