"""Keeps transfers of a loan out of the lender's gain, and decides which transfers are negligible.

Loans follow the rule for shares in `worth.py`. A part that was sent away counts at the amount that
it was owed at that moment. A part that was received is left out, together with its repayments.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.domain.revenue.debt_replay import DebtReplay
from rackstream.features.history.books import Dated
from rackstream.features.loans.reader.loans import LentReading
from rackstream.formatting import UNIT
from rackstream.types import BPS, Address

_DUST_USD6: Final = UNIT
_DUST_BPS: Final = 10


def is_dust(transferred_usd6: int, paid_usd6: int) -> bool:
    """Whether transfers are too small to make a return unknown. Nobody can refuse a gift."""
    return abs(transferred_usd6) <= max(_DUST_USD6, paid_usd6 * _DUST_BPS // BPS)


@dataclass(frozen=True, slots=True, kw_only=True)
class LoanTransfers:
    """One lender's transfers of one loan. Amounts are rounded down.

    Attributes:
        sent_usd6: The debt owed on vault shares that it had funded, when it transferred them.
        received_units: The received vault shares that it still holds.
        received_repaid_usd6: The repayments that it got for received vault shares.
    """

    sent_usd6: int
    received_units: int
    received_repaid_usd6: int

    def excluded_down(self, lent: LentReading, worth_usd6: int) -> int:
        """Return the amount to subtract from the gain, given the worth of the whole holding."""
        received_usd6 = worth_usd6 * self.received_units // (lent.vault_shares or 1)
        return received_usd6 + self.received_repaid_usd6 - self.sent_usd6


def replay_transfers(
    lender: Address, events: Iterable[Dated], *, rate_bps: int, unbooked_usd6: int
) -> LoanTransfers:
    """Replay a loan's events. Unbooked income moves with the vault shares, so it counts as owed."""
    debt = DebtReplay(rate_bps)
    supply = funded = received = 0
    sent_usd6 = repaid_usd6 = 0
    for time, event in events:
        fields = event.fields
        debt.advance(time)
        if event.name == "Lent":
            debt.principal += fields["amountUsd6"]
        elif event.name != "Transfer":
            debt.repay(fields["amountUsd6"])
            repaid_usd6 += fields["amountUsd6"] * received // supply
        elif fields["from"] == ZERO_ADDRESS:
            supply += fields["value"]
            if fields["to"] == lender:
                funded += fields["value"]
        elif fields["from"] == fields["to"] or not fields["value"]:
            continue
        elif fields["to"] == lender:
            received += fields["value"]
        elif fields["from"] == lender:
            units = fields["value"] * funded // (funded + received or 1)
            sent_usd6 += debt.owed_up * units // supply
            funded -= units
            received -= fields["value"] - units
    return LoanTransfers(
        sent_usd6=sent_usd6,
        received_units=received,
        received_repaid_usd6=repaid_usd6 + unbooked_usd6 * received // (supply or 1),
    )
