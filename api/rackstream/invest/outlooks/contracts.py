"""Sorts a cluster's future rent into money that its payers can get back, and money they cannot."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace

from rackstream.domain.formatting import whole_dollars
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.revenue.outlook.assumptions import Contract
from rackstream.domain.revenue.prepayments import Prepayment
from rackstream.domain.telemetry.epochs import epoch_at, epoch_start
from rackstream.domain.types import Epoch
from rackstream.own.clusters.outlook import Outlook


@dataclass(frozen=True)
class Contracts:
    """Unrelated customers' rent for the hours from now on. Nobody can take back the `firm` part."""

    firm: Sequence[Contract]
    open: Sequence[Contract]

    @classmethod
    def of(
        cls,
        leases: Iterable[GpuLease],
        prepayments: Iterable[Prepayment],
        *,
        now: Epoch,
        is_offered: bool,
    ) -> Contracts:
        firm = []
        refundable = []
        for lease in leases:
            hours = range(max(lease.from_epoch - now, 0), lease.until_epoch - now)
            refund_usd6 = lease.end_refund_down_usd6(now)
            firm.append(Contract(hours, lease.rent_from_usd6(now) - refund_usd6))
            refundable.append(Contract(hours, refund_usd6))
        for paid in prepayments:
            hours = range(max(epoch_at(paid.starts_at) - now, 0), epoch_at(paid.ends_at) - now)
            unearned_usd6 = paid.amount_usd6 - paid.earned_down_usd6(epoch_start(now))
            kind = firm if paid.is_firm(is_offered=is_offered) else refundable
            kind.append(Contract(hours, unearned_usd6))
        return cls(_with_money(firm), _with_money(refundable))

    def added_to(self, outlook: Outlook) -> Outlook:
        notes = list(outlook.notes)
        if firm_usd6 := sum(contract.usd6 for contract in self.firm):
            notes.append(
                f"{whole_dollars(firm_usd6)} of rent is paid into contracts and cannot be"
                " taken back, so it falls in no case."
            )
        if open_usd6 := sum(contract.usd6 for contract in self.open):
            notes.append(
                f"{whole_dollars(open_usd6)} of contracted rent can still be refunded, so it"
                " is fixed only if its contracts hold."
            )
        return replace(
            outlook,
            deal=replace(outlook.deal, contracts=tuple(self.firm)),
            open_contracts=tuple(self.open),
            notes=tuple(notes),
        )


def _with_money(contracts: Iterable[Contract]) -> list[Contract]:
    return [contract for contract in contracts if contract.hours and contract.usd6]
