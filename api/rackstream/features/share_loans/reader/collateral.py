"""Reads the loans against shares in which an account still has debt, shares or money."""

from __future__ import annotations

from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.features.share_loans.reader.positions import (
    ChainMoment,
    LoanPosition,
    ShareLoanReader,
)
from rackstream.types import Address


async def read_collateral(platform: Platform, owner: Address, block: Block) -> list[LoanPosition]:
    """Read the unsettled share loans of `owner`, and of the lost wallets that it has replaced."""
    if platform.deployment.find("ShareLoans") is None:
        return []
    reader = ShareLoanReader(platform)
    moment = ChainMoment.of(block)
    loans = await reader.loans_of(await reader.book(moment.block), owner, moment.at)
    return [
        loan
        for loan in sorted(await reader.positions(loans, moment), key=lambda loan: loan.history.id)
        if (loan.debt_usd6 or loan.shares or loan.uncollected_usd6)
        and (loan.holder or await _last_successor(platform, *loan.history.id)) == owner
    ]


async def _last_successor(platform: Platform, cluster_id: int, wallet: Address) -> Address:
    share = await platform.share(cluster_id)
    while successor := await share.successor_of(wallet):
        wallet = successor
    return wallet
