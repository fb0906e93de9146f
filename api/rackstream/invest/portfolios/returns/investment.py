"""One account's cash flows in a cluster, and the return that they add up to."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from functools import cached_property

from rackstream.domain.revenue.rate_of_return import MIN_DAYS, CashFlow, irr_bps, is_long_enough
from rackstream.domain.types import Address, ClusterId
from rackstream.invest.portfolios.holdings.loan_position import LoanPart
from rackstream.invest.portfolios.holdings.worth import Lot, ValuedTransfer


class InvestorRole(StrEnum):
    HOLDER = "holder"
    LENDER = "lender"


@dataclass(frozen=True, kw_only=True)
class Ledger:
    """A holding's payments and transfers. It `is_open` while the account still holds anything.
    `refunds` are those of its payments that paid a subscription back."""

    payments: Sequence[CashFlow]
    transfers: Sequence[ValuedTransfer]
    has_bought: bool
    is_open: bool
    refunds: Sequence[CashFlow] = ()
    lots_by_day: Mapping[int, list[Lot]] = field(default_factory=dict)
    loans: Sequence[LoanPart] = ()

    def totals_usd6(self, time: int) -> tuple[int, int]:
        """Return what was invested and received until a Unix time. A refund counts as neither."""
        amounts = [flow.usd6 for flow in self.payments if flow.time <= time]
        refunded_usd6 = sum(flow.usd6 for flow in self.refunds if flow.time <= time)
        paid_usd6 = -sum(usd6 for usd6 in amounts if usd6 < 0)
        got_usd6 = sum(usd6 for usd6 in amounts if usd6 > 0)
        return paid_usd6 - refunded_usd6, got_usd6 - refunded_usd6

    @property
    def transfer_flows(self) -> list[CashFlow]:
        """Receiving counts as paying that day's value, and sending as being paid it."""
        if not self.has_bought:
            return []
        return [CashFlow(transfer.time, -transfer.usd6) for transfer in self.transfers]


@dataclass(frozen=True, kw_only=True)
class Investment:
    """An account's shares in a cluster, or its loans to it. `value_basis` says how the holding was
    valued at the Unix time `valued_at`."""

    owner: Address
    cluster_id: ClusterId
    role: InvestorRole
    ledger: Ledger
    value_usd6: int
    value_basis: str
    valued_at: int
    is_in_default: bool
    lost_usd6: int

    @property
    def invested_usd6(self) -> int | None:
        if not self.ledger.has_bought:
            return None
        invested_usd6, _ = self.ledger.totals_usd6(self.valued_at)
        return invested_usd6

    @property
    def received_usd6(self) -> int:
        _, received_usd6 = self.ledger.totals_usd6(self.valued_at)
        return received_usd6

    @property
    def flows_with_value(self) -> list[CashFlow]:
        """The cash flows, as if the holding were sold now."""
        flows = [*self.ledger.payments, *self.ledger.transfer_flows]
        if self.ledger.is_open or self.value_usd6:
            flows.append(CashFlow(self.valued_at, self.value_usd6))
        return flows

    @cached_property
    def irr_bps(self) -> int | None:
        return irr_bps(self.flows_with_value) if self.ledger.has_bought else None

    @property
    def note(self) -> str | None:
        """The reason why the return is unknown."""
        if not self.ledger.has_bought:
            return "The cost is unknown: the holding was received without a price on chain."
        if not is_long_enough(self.flows_with_value):
            return f"Less than {MIN_DAYS} days are not annualised."
        return "No annual rate fits these cash flows." if self.irr_bps is None else None
