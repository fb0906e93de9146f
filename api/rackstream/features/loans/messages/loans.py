"""Describes loans and their payments."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.chain.platform import Platform
from rackstream.chain.views import Log
from rackstream.domain.revenue.debt_service import Instalment
from rackstream.features.loans.contract import Facility, LendingLimit
from rackstream.features.loans.reader.loans import LoanReading
from rackstream.formatting import dollars
from rackstream.types import BPS, Address

LIMITS: Final = {
    LendingLimit.CLOSED: "Lending is closed.",
    LendingLimit.INFLOW_PAUSED: "The platform has paused new money.",
    LendingLimit.CLUSTER_NOT_LIVE: "Nobody can lend before the cluster is live.",
    LendingLimit.VEHICLE_REPLACED: "The cluster’s contract was replaced: nobody can lend any more.",
    LendingLimit.ORACLE_STALE: "Nobody can lend while the GPUs’ figures are stale or disputed.",
    LendingLimit.TEST_TOO_OLD: "Nobody can lend: no test of the GPUs passed in the last 14 days.",
    LendingLimit.PRINCIPAL: "That completes the loan.",
    LendingLimit.LOAN_TO_VALUE: "More would exceed 65% of what the GPUs are worth.",
    LendingLimit.HARDWARE_PRICE: "More is not needed to pay for the accepted GPUs.",
}
"""What keeps the amount that can be lent from being larger."""


@dataclass(frozen=True)
class LoanPage:
    """A loan at `now`."""

    reading: LoanReading
    now: int

    @property
    def is_open(self) -> bool:
        """Whether its terms are set."""
        return self.reading.state.terms.lend_until > 0

    @property
    def is_lendable(self) -> bool:
        return self.is_open and self.now < self.reading.state.starts_at

    @property
    def limit(self) -> str:
        return LIMITS[self.reading.limit]

    @property
    def instalments(self) -> tuple[Instalment, ...]:
        return self.reading.service.instalments() if self.reading.service.lent_usd6 else ()

    @property
    def late_days(self) -> int:
        return self.reading.late_seconds // 86_400

    @property
    def paid_usd6(self) -> int:
        """Paid to the lenders so far, by the waterfall and by others."""
        return self.reading.assigned_usd6 + self.reading.state.repaid_usd6


def multiple(bps: int | None) -> str:
    """A ratio such as 2.03×, rounded down; a dash if there is none."""
    return "–" if bps is None else f"{bps // BPS}.{bps % BPS // 100:02d}×"


def describe_outcome(platform: Platform, lender: Address, logs: Sequence[Log]) -> str | None:
    """What a transaction paid to a lender."""
    for log in logs:
        for event in Facility(platform.client, log.address).decode_logs([log]):
            fields = event.fields
            if event.name == "LenderPaid" and fields["lender"] == lender:
                return f"{dollars(fields['amountUsd6'])} was paid to {fields['payee']}."
    return None
