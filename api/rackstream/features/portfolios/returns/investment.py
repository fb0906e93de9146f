"""One account's cash flows in a cluster, and the return that they add up to."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import cached_property

from rackstream.domain.revenue.rate_of_return import MIN_DAYS, CashFlow, irr_bps, is_long_enough
from rackstream.features.portfolios.holdings.transfers import is_dust
from rackstream.types import Address, ClusterId


class InvestorRole(StrEnum):
    HOLDER = "holder"
    LENDER = "lender"


@dataclass(frozen=True, kw_only=True)
class Ledger:
    """The cash flows of a holding, oldest first. A plain transfer has no price on chain.

    Attributes:
        bought_units: All units that the account has ever paid for.
        received_units, sent_units: All units that came or went without a price.
        is_open: Whether the account still holds anything.
    """

    flows: Sequence[CashFlow]
    bought_units: int
    received_units: int
    sent_units: int
    is_open: bool

    @property
    def paid_usd6(self) -> int:
        return -sum(min(flow.usd6, 0) for flow in self.flows)

    @property
    def has_transfers_in(self) -> bool:
        return self._is_material(self.received_units)

    @property
    def has_transfers_out(self) -> bool:
        return self._is_material(self.sent_units)

    def _is_material(self, units: int) -> bool:
        """Whether these units are more than dust, at the average cost of the bought ones."""
        if self.bought_units <= 0:
            return units > 0
        return not is_dust(self.paid_usd6 * units // self.bought_units, self.paid_usd6)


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
    is_in_default: bool = False

    @property
    def invested_usd6(self) -> int | None:
        if self.ledger.has_transfers_in:
            return None
        return self.ledger.paid_usd6

    @property
    def received_usd6(self) -> int:
        return sum(max(flow.usd6, 0) for flow in self.ledger.flows)

    @property
    def is_priced(self) -> bool:
        return not (self.ledger.has_transfers_in or self.ledger.has_transfers_out)

    @property
    def flows_with_value(self) -> list[CashFlow]:
        """The cash flows, as if the holding were sold now."""
        flows = list(self.ledger.flows)
        if self.ledger.is_open or self.value_usd6:
            flows.append(CashFlow(self.valued_at, self.value_usd6))
        return flows

    @cached_property
    def irr_bps(self) -> int | None:
        return combined_irr_bps([self])

    @property
    def note(self) -> str | None:
        """The reason why the return is unknown."""
        if self.ledger.has_transfers_in:
            return "The cost is unknown: some of the holding was received without a price on chain."
        if self.ledger.has_transfers_out:
            return "Some of the holding was transferred away without a price on chain."
        if not is_long_enough(self.flows_with_value):
            return f"Less than {MIN_DAYS} days are not annualised."
        return "No annual rate fits these cash flows." if self.irr_bps is None else None


def combined_irr_bps(investments: Sequence[Investment]) -> int | None:
    """Return the IRR of these investments together; None if any of them lacks a price."""
    if not all(investment.is_priced for investment in investments):
        return None
    return irr_bps([flow for investment in investments for flow in investment.flows_with_value])
