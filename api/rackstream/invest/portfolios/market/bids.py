"""Lists an account's bids for whole clusters."""

from dataclasses import dataclass

from rackstream.domain.types import ClusterId
from rackstream.finance.auctions.reader import Stage
from rackstream.invest.portfolios.account import AccountReading


@dataclass(frozen=True, slots=True, kw_only=True)
class OpenBid:
    """A leading bid, whose money the auction holds. It can still buy the hardware or come back, so
    a portfolio's totals exclude it. A bid that was outbid is money to claim instead."""

    cluster_id: ClusterId
    amount_usd6: int
    ends_at: int
    stage: Stage
    is_below_floor: bool

    @property
    def state(self) -> str:
        if self.stage.ends_unsold:
            return "comes back when the auction is closed"
        if self.is_below_floor:
            return "below the floor, so it cannot win"
        return "leads" if self.stage is Stage.BIDDING else "leads, and waits for the closing"


def open_bids(account: AccountReading) -> list[OpenBid]:
    bids = [
        OpenBid(
            cluster_id=sale.cluster_id,
            amount_usd6=lot.bid_usd6,
            ends_at=lot.ends_at,
            stage=sale.stage(account.block.time),
            is_below_floor=sale.is_below_floor,
        )
        for sale in account.sales
        if (lot := sale.lot) and lot.bid_usd6 and lot.bidder in account.own_wallets(sale.cluster_id)
    ]
    return sorted(bids, key=lambda bid: bid.cluster_id)
