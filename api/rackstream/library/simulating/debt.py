"""Follows a cluster's loans through the days of a simulation."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

from rackstream.chain.batches import read_together
from rackstream.chain.platform import Platform
from rackstream.domain.formatting import utc
from rackstream.domain.revenue.debt_service import DebtService
from rackstream.domain.types import DAY_SECONDS, ClusterId
from rackstream.finance.loans.contract import Facility
from rackstream.finance.loans.reader.loans import LoanReader


@dataclass(kw_only=True)
class _Loan:
    """`default_seen_at` is the end of the first simulated day that left the loan in default."""

    facility: Facility
    service: DebtService
    debt_usd6: int
    is_in_default: bool
    began_in_default: bool
    default_seen_at: int | None = None


@dataclass
class DebtWatch:
    """`due_usd6` is the debt service that was scheduled for all days so far."""

    loans: Sequence[_Loan]
    due_usd6: int = 0

    @classmethod
    async def begin(cls, platform: Platform, cluster_id: ClusterId) -> DebtWatch:
        reader = LoanReader(platform)
        block = await platform.client.block()
        if not await reader.facilities(cluster_id, block.number):
            return cls(loans=())
        reading = await reader.read(cluster_id, block)
        loans = [
            _Loan(
                facility=Facility(platform.client, loan.address),
                service=loan.service,
                debt_usd6=loan.debt_usd6,
                is_in_default=loan.is_in_default,
                began_in_default=loan.is_in_default,
            )
            for loan in (reading.loans if reading else ())
        ]
        return cls(loans)

    async def end_day(self, end: int) -> int:
        """Read the loans at the end of a day, and return that day's scheduled debt service."""
        due_usd6 = 0
        for loan in (loan for loan in self.loans if loan.debt_usd6):
            due_usd6 += loan.service.due_up(end - DAY_SECONDS, end)
            facility = loan.facility
            loan.debt_usd6, loan.is_in_default = await read_together(
                facility.client, [(facility, "debtUsd6"), (facility, "isInDefault")], "latest"
            )
            if loan.is_in_default and not loan.began_in_default:
                loan.default_seen_at = loan.default_seen_at or end
        self.due_usd6 += due_usd6
        return due_usd6

    @property
    def debt_usd6(self) -> int:
        return sum(loan.debt_usd6 for loan in self.loans)

    @property
    def is_in_default(self) -> bool:
        return any(loan.is_in_default for loan in self.loans)

    @property
    def default_began(self) -> datetime | None:
        times = [loan.default_seen_at for loan in self.loans if loan.default_seen_at]
        return datetime.fromtimestamp(min(times), UTC) if times else None

    def warnings(self) -> Iterator[str]:
        for rank, loan in enumerate(self.loans, start=1):
            if loan.default_seen_at:
                seen = utc(loan.default_seen_at)
                cure = "" if loan.is_in_default else " Later income cured the default."
                yield f"Loan {rank} defaulted in the 24 hours before {seen}.{cure}"
            if loan.is_in_default:
                yield f"Loan {rank} is in default, so its lenders can auction the GPUs."
