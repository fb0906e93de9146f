"""Computes a whole portfolio's annual return."""

from collections.abc import Sequence
from dataclasses import dataclass

from rackstream.chain.contracts.totals import MissingEvents
from rackstream.domain.formatting import utc, yearly
from rackstream.domain.revenue.rate_of_return import MIN_DAYS, irr_bps
from rackstream.domain.types import DAY_SECONDS
from rackstream.invest.portfolios.account import AccountReading
from rackstream.invest.portfolios.positions import Position, PositionKind
from rackstream.invest.portfolios.returns.investment import Investment
from rackstream.invest.portfolios.returns.reader import ReturnReader
from rackstream.own.clusters.reader.blocks import BlockReader


@dataclass(frozen=True)
class AnnualReturn:
    """The IRR since the Unix time of the first investment. `note` says what it leaves out, or why
    it is unknown."""

    irr_bps: int | None
    since: int | None
    note: str | None = None

    def __str__(self) -> str:
        rate = "–"
        if self.irr_bps is not None and self.since:
            rate = f"{yearly(self.irr_bps)} since {utc(self.since)[:10]}"
        note = f" ({self.note})" if self.note else ""
        return f"Annual return: {rate}{note}"


async def read_annual_return(
    returns: ReturnReader,
    reading: BlockReader,
    account: AccountReading,
    positions: Sequence[Position],
    investments: Sequence[Investment] | None = None,
) -> AnnualReturn:
    """Pass the account's `investments` if they have been read already."""
    since = next((entry.time for entry in account.entries if entry.usd6 < 0), None)
    if since is None:
        return AnnualReturn(None, None, "no purchase on chain")
    if reading.block.time - since < MIN_DAYS * DAY_SECONDS:
        return AnnualReturn(None, since, f"shown after {MIN_DAYS} days")
    try:
        if investments is None:
            investments = await returns.of_account(reading, account, positions)
    except MissingEvents:
        # The rest of the portfolio, and its warnings, must still be shown.
        return AnnualReturn(None, since, "the node omits events")
    priced = [found for found in investments if found.ledger.has_bought]
    flows = [flow for investment in priced for flow in investment.flows_with_value]
    if not flows:
        return AnnualReturn(None, since, "transfers have no price")
    left_out = []
    if len(priced) < len(investments):
        left_out.append("holdings of unknown cost")
    if any(position.kind in (PositionKind.LENT, PositionKind.BORROWED) for position in positions):
        left_out.append("loans against shares")
    return AnnualReturn(
        irr_bps=irr_bps(flows),
        since=min(flows).time,
        note=f"without {' and '.join(left_out)}" if left_out else None,
    )
