"""Compares a scenario's contracts with the exact model, to 10⁻⁶ dollars."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from rackstream.chain.contracts import Contract
from rackstream.chain.views import WaterfallState
from rackstream.domain.errors import RackstreamError
from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.exact_model import LifeModel
from rackstream.domain.types import BPS, Address
from rackstream.simulate.scenario.holder_vote import HolderVote
from rackstream.simulate.scenario.offered_cluster import (
    BUYER,
    LENDERS,
    NEW_OPERATOR,
    OPERATOR,
    RIVALS,
    SUPPLIER,
    OfferedCluster,
)
from rackstream.simulate.scenario.outcome import MonthResult, VoteResult
from rackstream.simulate.scenario.payment_reserve import projected
from rackstream.simulate.scenario.plan import MONTH_SECONDS


class ModelDiffers(RackstreamError):
    """The contracts and the exact model disagree on a figure, so one of them has a bug."""

    def __init__(self, when: str, figure: str, contracts: int, model: int) -> None:
        super().__init__(
            f"{when}: {figure} is {contracts:,} by the contracts, {model:,} by the exact model"
        )


@dataclass(frozen=True)
class _Totals:
    """The contracts' running totals after a payday, used to compute the next month's amounts."""

    operator: int
    assigned: tuple[int, ...]
    reserve: int
    holders: int
    costs: int
    interest: tuple[int, ...]


@dataclass(frozen=True, kw_only=True)
class _LoanReading:
    """A loan's figures on a payday. `scheduled_debt` is the debt that its schedule allows now, and
    `scheduled_repayment` is the amount by which that has fallen in the last month."""

    principal: int
    interest: int
    debt: int
    due: int
    scheduled_debt: int
    scheduled_repayment: int


class ModelCheck:
    """Reads the contracts, and raises ModelDiffers if they differ from `model`. `compared` counts
    the figures that have matched."""

    def __init__(self, offered: OfferedCluster, model: LifeModel) -> None:
        self._offered = offered
        self._plan = offered.plan
        self._model = model
        self.compared = 0
        nothing = (0,) * len(offered.plan.facilities)
        self._before = _Totals(
            operator=0, assigned=nothing, reserve=0, holders=0, costs=0, interest=nothing
        )

    def equal(self, when: str, figures: Mapping[str, tuple[int, int]]) -> None:
        """Compare named figures. Each is a pair of the contracts' value and the model's."""
        for name, (contracts, model) in figures.items():
            if contracts != model:
                raise ModelDiffers(when, name, contracts, model)
        self.compared += len(figures)

    def defaults(self, when: str, now: int) -> list[bool]:
        """Return whether each loan is in default. `now` is the time of the newest block."""
        facilities = self._offered.facilities
        loans = self._model.loans
        answers = self._offered.chain.read(*((loan, "isInDefault", ()) for loan in facilities))
        figures = {
            f"default of loan {number}": (int(answer), int(loan.is_in_default(now)))
            for number, (answer, loan) in enumerate(zip(answers, loans, strict=True), 1)
        }
        self.equal(when, figures)
        return answers

    def payday(
        self, month: int, *, now: int, income: int, streamed: Sequence[int], is_default: bool
    ) -> MonthResult:
        """Compare the contracts with the model, and return the month's result. `streamed` is the
        total that each holder should have earned before this payday."""
        offered = self._offered
        waterfall = offered.platform.waterfall
        totals, (_, assigned, _), *incomes = offered.chain.read(
            (waterfall, "state", (offered.cluster_id,)),
            (waterfall, "tranches", (offered.cluster_id,)),
            *(
                (offered.share, "earnedUsd6", (holder.account.address,))
                for holder in offered.investors
            ),
        )
        state = WaterfallState(*totals)
        loans = [self._read_loan(facility, now) for facility in offered.facilities]
        figures = self._waterfall_figures(state, now)
        for investor, earned, expected in zip(offered.investors, incomes, streamed, strict=True):
            figures[f"income of {investor.account.name}"] = (earned, expected)
        figures |= self._loan_figures(loans, assigned, now)
        self.equal(f"month {month}", figures)

        before = self._before
        after = _Totals(
            operator=state.operator_assigned,
            assigned=tuple(assigned),
            reserve=state.reserve_assigned,
            holders=state.holders_assigned,
            costs=state.operator_assigned + state.operator_shortfall,
            interest=tuple(loan.interest for loan in loans),
        )
        to_lenders = tuple(new - old for new, old in zip(assigned, before.assigned, strict=True))
        is_swept = any(
            loan.is_swept and paid > 0
            for loan, paid in zip(self._model.loans, to_lenders, strict=True)
        )
        coverage_bps = self._coverage_bps(month, loans, after)
        self._before = after
        return MonthResult(
            number=month,
            income=income,
            operator=after.operator - before.operator,
            lenders=to_lenders,
            reserve=after.reserve - before.reserve,
            holders=after.holders - before.holders,
            debts=tuple(loan.debt for loan in loans),
            coverage_bps=coverage_bps,
            operator_short=state.operator_shortfall,
            lenders_short=sum(max(0, loan.debt - loan.scheduled_debt) for loan in loans),
            is_swept=is_swept,
            is_default=is_default,
        )

    def _read_loan(self, facility: Contract, now: int) -> _LoanReading:
        state, debt, due, scheduled_before, scheduled_now = self._offered.chain.read(
            (facility, "loan", ()),
            (facility, "debtUsd6", ()),
            (facility, "serviceDueUsd6", (now,)),
            (facility, "scheduledUsd6", (now - MONTH_SECONDS,)),
            (facility, "scheduledUsd6", (now,)),
        )
        _terms, _starts_at, _is_swept, _lent, principal, interest, *_ = state
        return _LoanReading(
            principal=principal,
            interest=interest,
            debt=debt,
            due=due,
            scheduled_debt=scheduled_now,
            scheduled_repayment=scheduled_before - scheduled_now,
        )

    def _waterfall_figures(self, state: WaterfallState, now: int) -> dict[str, tuple[int, int]]:
        model = self._model
        operator_shortfall, _ = model.short_usd6(now)
        return {
            "undistributed income": (state.undistributed, model.undistributed),
            "the operator's money": (state.operator_assigned, model.operator),
            "what the operator lacks": (state.operator_shortfall, operator_shortfall),
            "the lenders' money": (state.tranches_assigned, model.lenders),
            "the reserve": (state.reserve_assigned, model.reserve),
            "the holders' money": (state.holders_assigned, model.holders),
        }

    def _loan_figures(
        self, loans: Sequence[_LoanReading], assigned: Sequence[int], now: int
    ) -> dict[str, tuple[int, int]]:
        figures: dict[str, tuple[int, int]] = {}
        for number, (loan, model) in enumerate(zip(loans, self._model.loans, strict=True)):
            name = f"of loan {number + 1}"
            figures |= {
                f"money {name}": (assigned[number], model.assigned),
                f"debt {name}": (loan.debt, model.owed(now)),
                f"principal {name}": (loan.principal, model.principal),
                f"interest {name}": (loan.interest, model.interest_at(now)),
                f"service due {name}": (loan.due, model.due(now)),
            }
        return figures

    def _coverage_bps(
        self, month: int, loans: Sequence[_LoanReading], after: _Totals
    ) -> int | None:
        """Divide the month's earnings after costs by its debt service. None if nothing was due."""
        before = self._before
        service = 0
        for number, loan in enumerate(loans):
            was_paid = after.assigned[number] > before.assigned[number]
            if loan.debt or was_paid:
                service += loan.interest - before.interest[number] + loan.scheduled_repayment
        if not month or not service:
            return None
        after_costs = self._plan.earned_usd6(month) - (after.costs - before.costs)
        return after_costs * BPS // service

    def outlook(self, months: Sequence[MonthResult]) -> None:
        """Check that the investors' outlook predicts each month's result. Stop at the first
        default, because the outlook does not model auctions."""
        for month, (payday, _) in zip(months, projected(self._plan), strict=False):
            figures = {
                "the operator's money": (month.operator, payday.operator_usd6),
                "the lenders' money": (sum(month.lenders), payday.lenders_usd6),
                "the holders' money": (month.holders, payday.holders_usd6),
                "the coverage": (month.coverage_bps or 0, payday.coverage_bps or 0),
                "the default": (month.is_default, payday.is_default),
            }
            self.equal(f"the outlook's month {month.number}", figures)
            if month.is_default:
                break

    def votes(self, vote: HolderVote) -> VoteResult:
        in_favour, against = vote.counted()
        expected = vote.expected
        figures = {
            "the vote for": (in_favour, expected.shares_for * UNIT),
            "the vote against": (against, expected.shares_against * UNIT),
        }
        self.equal(f"month {expected.month}", figures)
        return expected

    def final_balances(self, *, now: int, is_replaced: bool, has_bid: bool, is_sold: bool) -> None:
        """Check the final balances of wallets and contracts, and the loans' debts, against the
        model. `is_replaced` says whether the first operator was replaced, and `has_bid` says
        whether the buyer has bid in the last auction."""
        offered = self._offered
        model = self._model
        platform = offered.platform
        earned = model.former_operator + model.sitting_operator_earned
        bid = self._plan.bid_usd6
        to_first_operator = model.former_operator if is_replaced else earned
        kept = model.reserve + model.undistributed + model.operator - earned
        bid_paid = bid if has_bid else 0
        bid_in_escrow = 0 if is_sold else bid_paid
        expected: dict[str, tuple[Address, int]] = {}
        for number, investor in enumerate(offered.investors):
            received = model.holder_usd6(number) + model.proceeds_usd6(number)
            expected[investor.account.name] = (investor.account.address, received)
        for lender, loan in zip(LENDERS, model.loans, strict=False):
            expected[lender.name] = (lender.address, loan.lender.of(loan.service.lent_usd6))
        expected["the operator"] = (OPERATOR.address, to_first_operator)
        expected["the new operator"] = (NEW_OPERATOR.address, earned - to_first_operator)
        for rival, refunded in zip(RIVALS, self._plan.rival_bids_usd6, strict=False):
            expected[rival.name] = (rival.address, refunded)
        expected |= {
            "the buyer": (BUYER.address, bid - bid_paid),
            "the auction": (offered.auction.address, bid_in_escrow),
            "the supplier": (SUPPLIER.address, self._plan.price_usd6),
            "the waterfall": (platform.waterfall.address, kept),
            "the offering": (offered.offering.address, 0),
            "the vehicle": (offered.vehicle.address, 0),
        }
        balances = offered.chain.read(
            *((platform.stablecoin, "balanceOf", (address,)) for address, _ in expected.values())
        )
        debts = offered.chain.read(*((loan, "debtUsd6", ()) for loan in offered.facilities))
        figures = {}
        for (name, (_, amount)), balance in zip(expected.items(), balances, strict=True):
            figures[f"the balance of {name}"] = (balance, amount)
        for number, (debt, loan) in enumerate(zip(debts, model.loans, strict=True), 1):
            figures[f"debt of loan {number}"] = (debt, loan.owed(now))
        self.equal("at the end", figures)
