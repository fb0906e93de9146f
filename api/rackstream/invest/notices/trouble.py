"""Sums up a troubled cluster: how far it is on the way to a sale, and who would get the price."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace
from enum import IntEnum
from typing import Final

from rackstream.chain.plan import Party
from rackstream.domain.formatting import UNIT, at_least, utc
from rackstream.domain.revenue.balance_sheet import BalanceSheet
from rackstream.domain.revenue.debt_service import first_floor_up, next_floor_up
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.types import EPOCH_SECONDS, Address, Epoch
from rackstream.finance.auctions.reader import Sale, Stage
from rackstream.finance.loans.reader.loans import LentReading, LoansReading
from rackstream.finance.loans.reader.vehicles import PriceDivision
from rackstream.invest.notices.notice import Kind
from rackstream.own.clusters.reader.blocks import ClusterReading


class Step(IntEnum):
    LATE = 0
    DEFAULT = 1
    AUCTION = 2
    SOLD = 3


_KINDS: Final = (Kind.LATE_LOAN, Kind.DEFAULT, Kind.AUCTION, Kind.SOLD)


@dataclass(frozen=True, kw_only=True)
class Trouble:
    """A cluster that is late with a loan, in default, at auction or sold.

    Attributes:
        steps: The timeline, with the Unix time at which each step began or will begin, if known.
            A sale by agreement has no steps about loans.
        price_usd6: The hardware's price. `price_name` says where it comes from.
        debts_usd6: Each loan's debt, the most senior first. After a sale, it is the unpaid
            principal, which no longer grows.
        reserve_usd6: The reserve, which is paid out after a sale and is not part of `division`.
    """

    step: Step
    steps: Mapping[Step, int | None]
    what_next: str
    price_usd6: int
    price_name: str
    division: PriceDivision
    debts_usd6: Mapping[Address, int]
    reserve_usd6: int
    supply: int

    kinds = _KINDS
    """The kinds of notices that it sums up."""

    @property
    def title(self) -> str:
        return _KINDS[self.step]

    @property
    def unpaid_usd6(self) -> int:
        """The debt that the price does not cover."""
        debt_usd6 = sum(self.debts_usd6.values())
        return debt_usd6 if self.step is Step.SOLD else debt_usd6 - self.division.lenders_usd6

    @property
    def per_share_usd6(self) -> int:
        return self.division.holders_usd6 * UNIT // self.supply

    def in_default_since(self, time: int) -> Trouble:
        """Date the default of a sold cluster, which only its history knows."""
        if Step.DEFAULT not in self.steps or self.steps[Step.DEFAULT]:
            return self
        return replace(self, steps={**self.steps, Step.DEFAULT: time})

    def payout_down(self, units: int, lent: Iterable[LentReading]) -> dict[Party, int]:
        """Return an investor's part of the price, in each role that it has. `lent` can include
        loans to other clusters. After a sale, the lenders' parts are no longer known."""
        payout: dict[Party, int] = {}
        ranks = {loan: rank for rank, loan in enumerate(self.debts_usd6)}
        own = [part for part in lent if part.loan in ranks and part.owed_usd6]
        if own and self.step is not Step.SOLD:
            sheet = BalanceSheet(
                hardware_usd6=self.price_usd6,
                debts_usd6=list(self.debts_usd6.values()),
                forced_sale_usd6=self.price_usd6,
            )
            covered = (sheet.covered_down(ranks[part.loan], part.owed_usd6) for part in own)
            payout["lenders"] = sum(covered)
        if units:
            payout["holders"] = self.division.holders_usd6 * units // self.supply
        return payout


def trouble_of(
    cluster: ClusterReading, loans: LoansReading, sale: Sale, now: int
) -> Trouble | None:
    """Return None if the cluster is not on its way to a sale."""
    step = _step(cluster, loans, sale, now)
    if step is None or not (cluster.share and cluster.share.supply):
        return None
    steps = _timeline(cluster, loans, sale, step, now)
    price_usd6, price_name = expected_price(loans, sale, now)
    income = cluster.income
    division = PriceDivision.of(price_usd6, loans.financing.debt_usd6, income.operator_shortfall)
    owed_usd6 = loans.financing.debt_usd6 + income.operator_shortfall
    principals_usd6 = {loan.address: loan.unpaid_principal_usd6 for loan in loans.loans}
    return Trouble(
        step=step,
        steps=steps,
        what_next=_what_next(step, steps, sale, now=now, owed_usd6=owed_usd6),
        price_usd6=price_usd6,
        price_name=price_name,
        division=sale.division if sale.is_sold and sale.division else division,
        debts_usd6=principals_usd6 if step is Step.SOLD else loans.debts_usd6,
        reserve_usd6=income.reserve_assigned - income.reserve_drawn,
        supply=cluster.share.supply,
    )


def expected_price(loans: LoansReading, sale: Sale | None, now: int) -> tuple[int, str]:
    """Return the hardware's price in a forced sale, and what that price is."""
    if sale and sale.is_sold:
        return sale.bids[0].amount_usd6, "the sale price"
    if sale and (
        sale.winning_division(now) or (sale.floor_usd6 and sale.stage(now) is Stage.OVERDUE)
    ):
        return sale.bids[0].amount_usd6, "the leading bid"
    floor_usd6 = sale.floor_usd6 if sale else 0
    usd6 = floor_usd6 or first_floor_up(loans.value_usd6, loans.hardware.price_paid_usd6)
    ceiling_usd6 = sale.ceiling_at(now) if sale else None
    if ceiling_usd6 and ceiling_usd6 < usd6:
        return ceiling_usd6, "the price that past auctions suggest"
    return usd6, "the auction’s floor" if floor_usd6 else "a forced-sale price"


def _step(cluster: ClusterReading, loans: LoansReading, sale: Sale, now: int) -> Step | None:
    if sale.is_sold:
        return Step.SOLD
    if cluster.registered.last_epoch:
        return None
    if sale.stage(now) in (Stage.BIDDING, Stage.CLOSING):
        return Step.AUCTION
    if loans.is_in_default:
        return Step.DEFAULT
    return Step.LATE if loans.overdue_usd6 and not loans.awaits_income else None


def _timeline(
    cluster: ClusterReading, loans: LoansReading, sale: Sale, step: Step, now: int
) -> dict[Step, int | None]:
    steps: dict[Step, int | None] = {}
    late = [loan for loan in loans.loans if loan.late_days or loan.is_in_default]
    if step is Step.SOLD:
        # The sale has repaid debt, so its lateness no longer dates these steps.
        steps = dict.fromkeys([Step.LATE, Step.DEFAULT] if sale.was_forced else [])
    elif late:
        since = [(now - loan.late_seconds) // EPOCH_SECONDS * EPOCH_SECONDS for loan in late]
        steps[Step.LATE] = min(since)
        steps[Step.DEFAULT] = min(
            time + loan.state.terms.grace_seconds for time, loan in zip(since, late, strict=True)
        )
    steps[Step.AUCTION] = sale.bids[-1].at if step >= Step.AUCTION else None
    steps[Step.SOLD] = sale.lot.ends_at if sale.lot and step is Step.AUCTION else None
    if step is Step.SOLD:
        steps[Step.SOLD] = min(epoch_end(Epoch(cluster.registered.last_epoch)), now)
    return steps


def _what_next(
    step: Step, steps: Mapping[Step, int | None], sale: Sale, *, now: int, owed_usd6: int
) -> str:
    """`owed_usd6` is the part of a sale price that goes to the lenders and the operator."""
    if step is Step.LATE:
        return (
            "Holders get no new income until the loan catches up. If it is still late on"
            f" {utc(steps[Step.DEFAULT] or now)}, lenders can force a sale."
        )
    if step is Step.DEFAULT:
        return "Lenders can force a 30-day auction. Meanwhile, holders get no new income."
    if sale.lot is None:
        return "The cluster earns nothing more."
    if sale.stage(now) is Stage.CLOSING and sale.is_call_due(now):
        return "Bidding has ended. A day after the last call, the leading bid buys the hardware."
    if sale.stage(now) is Stage.CLOSING:
        return "Bidding has ended. The leading bid now buys the hardware, which ends the income."
    ends = utc(sale.lot.ends_at)
    if sale.is_below_floor:
        outcome = "nothing is sold, and the next floor is a quarter lower"
        if next_floor_up(sale.floor_usd6) <= owed_usd6:
            outcome = "the next floor is a quarter lower, and pays holders nothing"
        return f"Unless somebody bids {at_least(sale.floor_usd6)} by {ends}, {outcome}."
    return f"On {ends}, the highest bid buys the hardware, which ends the income."
