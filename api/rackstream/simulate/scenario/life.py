"""Runs a scenario on the contracts and an exact model. `model_check` compares them.

1. Install the GPUs, test them for a week, and pay out the loans.
2. Post each day's hourly reports. On each payday customers pay, the income is distributed, and
   everybody's money is compared with the model, to 10⁻⁶ dollars.
3. Play the trustee and the lenders: direct all income to the loans while debt coverage is too low,
   and auction the GPUs after a default. The holders vote on an operator, a refinancing or a sale.
4. Wait until the last income stream ends, pay everybody, and check all balances.
5. Compare each month with the forecast in the investors' outlook.
"""

import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.chain import roles
from rackstream.chain.views import IncomeKind
from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.debt_service import (
    first_floor_up,
    hardware_value_down,
    next_floor_up,
)
from rackstream.domain.revenue.exact_model import LifeModel
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import BPS, DAY_SECONDS, EPOCH_SECONDS
from rackstream.finance.offerings.contract import Office
from rackstream.simulate.localnet.dev_accounts import Account
from rackstream.simulate.scenario.holder_vote import ACT_DAY, HolderVote, VehicleCall
from rackstream.simulate.scenario.model_check import ModelCheck
from rackstream.simulate.scenario.offered_cluster import (
    ANYONE,
    BUYER,
    CUSTOMER,
    DEPLOYER,
    LENDERS,
    NEW_OPERATOR,
    OPERATOR,
    RIVALS,
    SPONSOR,
    TRUSTEE,
    OfferedCluster,
    accept_and_lend,
    install,
    opening,
    refinancing_ceiling_usd6,
)
from rackstream.simulate.scenario.outcome import (
    InvestorResult,
    LenderResult,
    LifeOutcome,
    MonthResult,
    Sale,
    VoteResult,
)
from rackstream.simulate.scenario.plan import LIFE_SECONDS, MONTH_SECONDS, TEST_DAYS, LifeEnding
from rackstream.simulate.scenario.quiet_chain import PlannedCall, call

__all__ = ["Life", "OnDay"]

OnDay = Callable[[int], None]
"""A callback that runs after each day. It receives the month; month 0 is the acceptance test."""

_HOURS: Final = DAY_SECONDS // EPOCH_SECONDS
_MIN_DEPOSIT_BPS: Final = 1_000
"""The minimum first deposit into a loan, as a fraction of its principal, in basis points."""

_REASON: Final = keccak256(b"coverage below the loan agreement's")


@dataclass(frozen=True)
class _Opening:
    """The call that opens a refinancing loan, and that loan's maximum principal."""

    call: VehicleCall
    limit_usd6: int


class Life:
    """Simulates a cluster's life, starting when its GPUs are delivered. Call `run` only once."""

    def __init__(self, offered: OfferedCluster, on_day: OnDay) -> None:
        self._offered = offered
        self._on_day = on_day
        self._plan = offered.plan
        self._platform = offered.platform
        self._cluster = offered.cluster_id
        self._started = time.monotonic()
        self._months: list[MonthResult] = []
        self._sale: Sale | None = None
        self._auction_month: int | None = None
        """The month in which the last auction was opened."""
        self._floors: list[int] = []
        self._waiting: list[PlannedCall] = []
        """The transactions queued for the next block."""
        self._votes: list[HolderVote] = []
        self._is_replaced = False
        """Whether the first operator was replaced."""
        self._refinanced_usd6 = 0
        self._prepayments = 0

    def run(self) -> LifeOutcome:
        """Run the whole life. Raises ModelDiffers, or ContractReverted if the contracts refuse."""
        plan = self._plan
        self._now = install(self._offered)
        holdings = tuple(investor.shares * UNIT for investor in self._offered.investors)
        self._model = LifeModel(plan.cost_terms, self._now, holdings)
        self._pass_days(TEST_DAYS, 0)
        self._waiting += accept_and_lend(self._offered)
        self._model.loans = [loan.lent_at(self._now) for loan in plan.facilities]
        self._check = ModelCheck(self._offered, self._model)
        self._pay(0)
        for month in range(1, plan.months + 1):
            replacement = self._propose_replacement(month)
            refinancing = self._propose_refinancing(month)
            self._propose_sale(month)
            self._pass_days(MONTH_SECONDS // DAY_SECONDS, month, replacement)
            self._pay(month, refinancing)
            self._try_refused_sale(month)
            if self._sale is not None:
                break
        if plan.outage is None and plan.refinancing is None:
            self._check.outlook(self._months)
        return self._settle()

    # -------------------------------------------------------------- a month

    def _pass_days(self, days: int, month: int, replacement: Sequence[VehicleCall] = ()) -> None:
        """Advance by `days`, posting each day's reports at the end of that day. The last day's
        reports are only queued, and go into the next block that the caller mines."""
        for day in range(days):
            if day:
                self._mine()
            if day == days - 1 and self._auction_month == month - 1:
                self._call_last()
            self._report(_HOURS, month)
            self._now += DAY_SECONDS
            for vote in self._votes:
                if vote.expected.month == month:
                    self._waiting += vote.calls_on(day + 1)
            if replacement and day + 1 == ACT_DAY:
                self._replace_operator(replacement, month)
            self._on_day(month)

    def _mine(self) -> None:
        self._offered.chain.at(self._now, self._waiting)
        self._waiting = []

    def _report(self, hours: int, month: int) -> None:
        energy_wh = self._plan.energy_wh(month)
        is_down = self._plan.is_down(month)
        contracted = self._plan.gpus * EPOCH_SECONDS
        available = 0 if is_down else contracted
        busy = available * self._plan.busy_bps(month) // BPS
        metrics = ClusterFigures(
            cluster_id=self._cluster,
            energy_wh=energy_wh,
            contracted_gpu_seconds=contracted,
            available_gpu_seconds=available,
            busy_gpu_seconds=busy,
            billable_gpu_seconds=busy,
        )
        code = self._offered.reports.creation_code(self._now // EPOCH_SECONDS, [[metrics]] * hours)
        self._waiting.append(PlannedCall(ANYONE.address, None, code, "MetricsOracle.postReport"))
        self._model.report(hours, energy_wh, self._plan.gpus if is_down else 0)

    def _pay(self, month: int, refinancing: _Opening | None = None) -> None:
        """Run a payday: customers pay, income is distributed, and loan payments are booked."""
        income = self._plan.income_usd6(month)
        model = self._model
        if self._plan.prepaid_months:
            self._release_and_prepay(month)
        elif income:
            arguments = (self._cluster, income, int(IncomeKind.LEASE), bytes(32))
            self._waiting.append(
                call(CUSTOMER.address, self._platform.waterfall, "receiveIncome", *arguments)
            )
        if income:
            model.receive(income)
        streamed = [model.holder_usd6(number) for number in range(len(model.holdings))]
        before = (
            self._check.defaults(f"before payday {month}", self._now - DAY_SECONDS) if month else ()
        )
        self._distribute()
        if refinancing:
            self._refinance(refinancing)
        self._mine()
        defaults = self._check.defaults(f"month {month}", self._now)
        is_default = any(before) or any(defaults)
        result = self._check.payday(
            month, now=self._now, income=income, streamed=streamed, is_default=is_default
        )
        self._months.append(result)
        self._decide_sweep(result)
        if self._plan.resale_usd6:
            self._decide_sale(result, defaults)

    def _release_and_prepay(self, payday: int) -> None:
        """Release the past month's rent, and deposit the coming months' if they are due."""
        contract = self._platform.contract("Prepayments")
        customer = CUSTOMER.address
        numbers = list(range(1, self._prepayments + 1))
        self._waiting.append(call(ANYONE.address, contract, "release", self._cluster, numbers))
        for months, usd6 in self._plan.prepayments(payday):
            self._prepayments += 1
            starts_at = self._now + (months.start - 1 - payday) * MONTH_SECONDS
            period = starts_at, starts_at + len(months) * MONTH_SECONDS
            reference = self._prepayments.to_bytes(32)
            self._waiting += [
                call(customer, self._platform.stablecoin, "approve", contract.address, usd6),
                call(
                    customer, contract, "deposit", self._cluster, usd6, *period, customer, reference
                ),
            ]

    def _distribute(self) -> None:
        self._waiting.append(
            call(ANYONE.address, self._platform.waterfall, "distribute", self._cluster)
        )
        self._model.distribute(self._now)
        for loan, facility in zip(self._model.loans, self._offered.facilities, strict=True):
            if loan.assigned > loan.booked:
                self._waiting.append(call(ANYONE.address, facility, "book"))
                loan.book(self._now)

    # -------------------------------------------------------------- decisions

    def _propose_replacement(self, month: int) -> Sequence[VehicleCall]:
        """Start the vote to replace the operator, if it is planned for this month."""
        if self._plan.outage is None or self._plan.outage.vote_month != month:
            return ()
        authority = self._platform.authority
        role = roles.over(roles.OPERATOR, self._cluster)
        calls: list[VehicleCall] = [
            (authority, "revokeRole", role, OPERATOR.address),
            (authority, "grantRole", role, NEW_OPERATOR.address, 0),
        ]
        self._votes.append(HolderVote(self._offered, month, "replace the operator", calls))
        for args in calls:
            self._waiting += self._offered.consent([SPONSOR], *args, agreed=False)
        return calls

    def _replace_operator(self, calls: Sequence[VehicleCall], month: int) -> None:
        """Replace the operator. The old one keeps the pay for its hours."""
        plan = self._plan
        self._is_replaced = True
        self._model.replace_operator(plan.energy_wh(month), plan.gpus if plan.is_down(month) else 0)
        self._waiting += [self._offered.act(*args) for args in calls]

    def _withdrawal(self, operator: Account) -> PlannedCall:
        waterfall = self._platform.waterfall
        address = operator.address
        return call(address, waterfall, "withdrawOperatingCost", self._cluster, address)

    @property
    def _refused_sale(self) -> VehicleCall:
        return self._offered.vehicle, "windUp", BUYER.address, 0, 0, _REASON

    def _propose_sale(self, month: int) -> None:
        if month == self._plan.refused_sale_month:
            sale = self._refused_sale
            self._votes.append(HolderVote(self._offered, month, "sell", [sale], refuses=True))
            self._waiting += self._offered.consent([SPONSOR, TRUSTEE], *sale)

    def _try_refused_sale(self, month: int) -> None:
        """Check that the sale fails without the holders' approval. The check runs in each of the
        four months for which the consent of the sponsor and the trustee is valid."""
        first = self._plan.refused_sale_month
        if first is None or not first <= month < first + 4:
            return
        refusal = self._offered.chain.refusal_of(self._offered.act(*self._refused_sale))
        missing = refusal.arguments.get("office")
        self._check.equal(
            f"month {month}", {"the holders' veto": (missing == Office.HOLDERS, True)}
        )

    def _propose_refinancing(self, month: int) -> _Opening | None:
        """Start the vote on the refinancing loan, if it is planned for this month."""
        if self._plan.refinancing is None or self._plan.refinancing.month != month:
            return None
        old, spare, *_ = self._offered.facilities
        payday = self._now + MONTH_SECONDS
        limit = min(self._model.loans[0].owed(payday), refinancing_ceiling_usd6(self._plan))
        if limit < UNIT:
            return None
        loan = replace(self._plan.facilities[1], principal_usd6=limit)
        opens: VehicleCall = (spare, "open", *opening(loan, payday + DAY_SECONDS, old.address))
        self._votes.append(HolderVote(self._offered, month, "refinance loan 1", [opens]))
        self._waiting += self._offered.consent([SPONSOR, TRUSTEE], *opens)
        return _Opening(opens, limit)

    def _refinance(self, agreed: _Opening) -> None:
        """Refinance the remaining debt, unless that amount is outside the new loan's limits."""
        debt = self._model.loans[0].owed(self._now)
        min_usd6 = max(UNIT, agreed.limit_usd6 * _MIN_DEPOSIT_BPS // BPS)
        if not min_usd6 <= debt <= agreed.limit_usd6:
            return
        lender = LENDERS[1].address
        self._waiting += [
            self._offered.act(*agreed.call),
            call(DEPLOYER.address, self._platform.contract("TestUsd"), "mint", lender, debt),
            call(lender, self._offered.facilities[1], "deposit", debt, lender),
        ]
        self._refinanced_usd6 = self._model.refinance(self._now)

    def _decide_sweep(self, result: MonthResult) -> None:
        """Start the cash sweep if debt service coverage is too low, and end it otherwise."""
        if not self._plan.coverage_bps or result.coverage_bps is None:
            return
        before = [loan.is_swept for loan in self._model.loans]
        self._model.sweep(result.coverage_bps < self._plan.coverage_bps, self._now)
        loans = zip(self._model.loans, self._offered.facilities, before, strict=True)
        for loan, facility, was_swept in loans:
            if loan.is_swept != was_swept:
                sweep = call(TRUSTEE.address, facility, "sweepCash", loan.is_swept, _REASON)
                self._waiting.append(sweep)

    def _decide_sale(self, result: MonthResult, defaults: Sequence[bool]) -> None:
        """Auction the GPUs once the most senior unpaid loan is in default.

        Only bids that reach the minimum price are placed. The scenario's buyer bids last, and gets
        the GPUs on the next payday. If that buyer's bid was too low, a new auction opens instead.
        """
        lead = next((number for number, debt in enumerate(result.debts) if debt), None)
        if lead is None or not defaults[lead]:
            return
        plan = self._plan
        has_ended = self._auction_month == result.number - 1
        if has_ended and plan.bid_usd6 >= self._floors[-1]:
            self._sell(result.number)
            return
        age = self._now + 1 - self._model.starts_at
        book = hardware_value_down(
            plan.price_usd6, accepted=1, planned=1, age_seconds=age, life_seconds=LIFE_SECONDS
        )
        if has_ended:
            floor = next_floor_up(self._floors[-1])
        else:
            floor = first_floor_up(book, plan.price_usd6)
        auction = self._offered.auction
        facility = self._offered.facilities[lead]
        calls = [] if self._auction_month is None else [call(ANYONE.address, auction, "expire")]
        calls.append(call(LENDERS[lead].address, auction, "enforce", facility.address, 0))
        rival_bids = zip(RIVALS, plan.rival_bids_usd6, strict=False)
        bids = [*rival_bids, (BUYER, plan.bid_usd6)]
        calls += [call(bidder.address, auction, "bid", bid) for bidder, bid in bids if bid >= floor]
        self._offered.chain.at(self._now + 1, calls)
        self._model.distribute(self._now + 1)
        self._auction_month = result.number
        self._floors.append(floor)
        [found] = self._offered.chain.read((auction, "floorUsd6", ()))
        self._check.equal(f"month {result.number}", {"the floor": (found, floor)})

    def _call_last(self) -> None:
        """Make the last call a day before the auction ends, if a bid has reached its floor."""
        if self._plan.bid_usd6 >= self._floors[-1]:
            last_call = call(ANYONE.address, self._offered.auction, "callLast")
            self._offered.chain.at(self._now + 1, [last_call])

    def _sell(self, month: int) -> None:
        """Close the auction one second after the payday."""
        self._now += 1
        self._waiting.append(call(ANYONE.address, self._offered.auction, "close"))
        price = self._plan.bid_usd6
        parts = self._model.wind_up(price, self._now)
        self._sale = Sale(month, price, *parts, self._plan.prepaid_usd6(month))
        self._mine()

    # -------------------------------------------------------------- the end

    def _settle(self) -> LifeOutcome:
        """Let the income stream end, pay everybody out, and check all balances."""
        if self._sale is not None:
            # The hour in which the cluster retired is the last one that is measured.
            self._report(1, len(self._months))
            self._now += DAY_SECONDS
            self._distribute()
            self._mine()
        self._now += 2 * DAY_SECONDS
        self._pay_everybody()
        has_bid = bool(self._floors) and self._plan.bid_usd6 >= self._floors[-1]
        self._check.final_balances(
            now=self._now,
            is_replaced=self._is_replaced,
            has_bid=has_bid,
            is_sold=self._sale is not None,
        )
        votes = tuple(self._check.votes(vote) for vote in self._votes)
        return self._outcome(votes)

    def _pay_everybody(self) -> None:
        """Withdraw the money of the operator, the bidders, the lenders and the holders."""
        offered = self._offered
        model = self._model
        platform = self._platform
        owners = [investor.account.address for investor in offered.investors]
        if model.former_operator:
            self._waiting.append(self._withdrawal(OPERATOR))
        if model.sitting_operator_earned:
            self._waiting.append(self._withdrawal(NEW_OPERATOR if self._is_replaced else OPERATOR))
        bidders = (*RIVALS, BUYER) if self._floors else ()
        for bidder in bidders:
            [refund] = offered.chain.read((offered.auction, "refundableUsd6", (bidder.address,)))
            if refund:
                self._waiting.append(
                    call(ANYONE.address, offered.auction, "withdraw", bidder.address)
                )
        for lender, loan, facility in zip(LENDERS, model.loans, offered.facilities, strict=False):
            if loan.booked + loan.prepaid:
                self._waiting.append(call(ANYONE.address, facility, "claim", lender.address))
        for number, owner in enumerate(owners):
            if model.holder_usd6(number):
                self._waiting.append(call(ANYONE.address, offered.share, "claimFor", owner))
            if model.proceeds_usd6(number):
                self._waiting.append(
                    call(
                        ANYONE.address,
                        platform.contract("CapitalProceeds"),
                        "claimCapital",
                        self._cluster,
                        owner,
                    )
                )
        self._mine()

    def _outcome(self, votes: tuple[VoteResult, ...]) -> LifeOutcome:
        offered = self._offered
        model = self._model
        debts = self._months[-1].debts
        if self._sale is not None:
            debts = tuple(loan.owed(self._now) for loan in model.loans)
        return LifeOutcome(
            plan=self._plan,
            ending=LifeEnding.SOLD if self._sale else LifeEnding.RUNNING,
            months=tuple(self._months),
            investors=tuple(
                InvestorResult(
                    investor.account.name,
                    investor.shares,
                    investor.shares * self._plan.share_price_usd6,
                    income=model.holder_usd6(number),
                    proceeds=model.proceeds_usd6(number),
                )
                for number, investor in enumerate(offered.investors)
            ),
            lenders=tuple(
                LenderResult(loan.service.lent_usd6, loan.lender.of(loan.service.lent_usd6), debt)
                for loan, debt in zip(model.loans, debts, strict=True)
            ),
            operator=model.operator,
            reserve=model.reserve,
            supplier=self._plan.price_usd6,
            sale=self._sale,
            compared=self._check.compared,
            reports=model.hours,
            seconds=time.monotonic() - self._started,
            votes=votes,
            dismissed_operator=model.former_operator if self._is_replaced else None,
            refinanced=self._refinanced_usd6,
            floors=tuple(self._floors),
        )
