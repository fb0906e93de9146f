"""Sums the trades of one order. Its receipt rounds their total once, as its review does."""

from collections.abc import Sequence
from dataclasses import dataclass

from rackstream.chain.contracts import DecodedEvent
from rackstream.domain.formatting import counted, share_count
from rackstream.invest.trades.messages import total


@dataclass(frozen=True, slots=True)
class Tally:
    cluster_ids: frozenset[int] = frozenset()
    units: int = 0
    usd6: int = 0

    def plus(self, trades: Sequence[DecodedEvent]) -> Tally:
        """Add `Traded` events."""
        return Tally(
            self.cluster_ids | {trade.fields["clusterId"] for trade in trades},
            self.units + sum(trade.fields["shares"] for trade in trades),
            self.usd6 + sum(trade.fields["amountUsd6"] for trade in trades),
        )

    def describe(self, *, buys: bool) -> str:
        lot = share_count(self.units)
        if len(self.cluster_ids) > 1:
            lot = f"shares of {counted(len(self.cluster_ids), 'cluster')}"
        return f"You {'bought' if buys else 'sold'} {lot} for {total(self.usd6, buys=buys)}."
