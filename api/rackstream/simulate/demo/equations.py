"""The equations that check the demo's result, exact to $0.000001.

The two sides of each equation come from independent sources. For example, the trace is compared
with the oracle's reports, and token balances with the contracts' own totals.
"""

import math
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction

from rackstream.chain.contracts import DecodedEvent
from rackstream.chain.views import (
    EARNED_SCALE,
    AccountState,
    MeterReading,
    StreamState,
    WaterfallState,
)
from rackstream.domain.revenue.stream.stream_attribution import StreamAttribution
from rackstream.domain.revenue.waterfall_replay import CostTerms
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.types import Address, Epoch
from rackstream.simulate.demo.equation import Equation, equal
from rackstream.simulate.demo.expected_figures import EpochFigures
from rackstream.simulate.demo.funding import Funding, funding_of
from rackstream.simulate.demo.funding_equations import equations_of_loan, equations_of_offering
from rackstream.simulate.demo.income import income_of
from rackstream.simulate.demo.market import SELLER
from rackstream.simulate.demo.market_result import MarketResult, market_result_of
from rackstream.simulate.demo.sales import Sales, equations_of_sales
from rackstream.simulate.demo.scenario import DemoScenario
from rackstream.simulate.demo.share_loan_result import ShareLoanResult, share_loan_result_of
from rackstream.simulate.demo.wholesale import WholesaleResult
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import (
    CUSTOMER_FUNDS_USD6,
    INFERENCE_FUNDS_USD6,
    LocalCluster,
)
from rackstream.simulate.localnet.customers.leases import bill_usd6
from rackstream.simulate.localnet.dev_accounts import Account


@dataclass(frozen=True)
class HolderResult:
    """A holder's income in 10⁻⁶ dollars, including the income of shares pledged for a loan."""

    name: str
    address: Address
    shares: int
    earned_usd6: int
    claimed_usd6: int
    claimable_usd6: int


@dataclass(frozen=True)
class Ending:
    """The state on chain at the end of the scenario.

    Attributes:
        accounts: The income state of each holder's wallet, and of the wallet with pledged shares.
        exact: The income of each wallet as `StreamAttribution` computes it, without rounding.
    """

    at: int
    waterfall: WaterfallState
    stream: StreamState
    accounts: Mapping[Address, AccountState]
    exact: Mapping[Address, Fraction]
    reading: MeterReading
    figures: Mapping[int, ClusterFigures]
    counted: Mapping[int, int]
    holders: tuple[HolderResult, ...]
    distributions: int
    supply: int
    balances: Mapping[Address, int]
    sales: Sales
    funding: Funding
    market: MarketResult | None = None
    share_loan: ShareLoanResult | None = None
    wholesale: WholesaleResult | None = None

    @property
    def wholesale_usd6(self) -> int:
        return self.wholesale.income_usd6 if self.wholesale else 0


async def ending_of(scenario: DemoScenario) -> Ending:
    """Read the final state from the chain, all as of one block."""
    client = scenario.chain.client
    opened = scenario.opened
    newest = await scenario.chain.retry(client.block)
    block = newest.number
    logs = await scenario.oracle.events(
        ["FiguresFinal"],
        from_block=opened.start_block,
        to_block=block,
        first_indexed=[opened.cluster_id.to_bytes(32, "big")],
    )
    share_events = await scenario.share.events(
        ["StreamFunded", "Transfer"], from_block=opened.start_block, to_block=block
    )
    distributions = await scenario.waterfall.events(
        ["IncomeDistributed"],
        from_block=opened.start_block,
        to_block=block,
        first_indexed=[opened.cluster_id.to_bytes(32, "big")],
    )
    accounts = {
        wallet: await scenario.share.account_state(wallet, block=block)
        for holder in dev_accounts.HOLDERS
        for wallet in scenario.wallets_of(holder)
    }
    holders = tuple(
        _holder_result(holder, [accounts[wallet] for wallet in scenario.wallets_of(holder)])
        for holder in dev_accounts.HOLDERS
    )
    owners = [opened.waterfall, opened.share, dev_accounts.operator().address]
    owners += [account.address for account in (*dev_accounts.HOLDERS, *dev_accounts.CUSTOMERS)]
    sales = Sales(
        opened=opened,
        plan=scenario.plan,
        bills=scenario.customers.bills,
        repeats=scenario.customers.repeats,
        receipts=scenario.receipts,
        charged=scenario.charged,
        price=scenario.customers.price,
        income=await income_of(client, opened, from_block=opened.start_block, block=block),
    )
    market = None
    if scenario.market is not None:
        hours = len(scenario.epochs)
        price_usd6 = scenario.financing.terms.price_usd6
        market = await market_result_of(scenario.market, scenario.stablecoin, hours, price_usd6)
    share_loan = None
    if scenario.share_loan is not None:
        share_loan = await share_loan_result_of(
            scenario.share_loan, scenario.stablecoin, from_block=opened.start_block, block=block
        )
    return Ending(
        at=newest.time,
        waterfall=await scenario.waterfall.state(opened.cluster_id, block=block),
        stream=await scenario.share.stream_state(block=block),
        accounts=accounts,
        exact=await _exact_income(scenario, share_events, newest.time),
        reading=await scenario.oracle.reading(opened.cluster_id, block=block),
        figures={
            event.fields["epoch"]: ClusterFigures.unpack(event.fields["figures"]) for event in logs
        },
        counted=Counter(event.fields["epoch"] for event in logs),
        holders=holders,
        distributions=len(distributions),
        supply=await scenario.share.total_supply(block=block),
        balances={
            owner: await scenario.stablecoin.balance_of(owner, block=block) for owner in owners
        },
        sales=sales,
        market=market,
        share_loan=share_loan,
        wholesale=await scenario.wholesale.result() if scenario.wholesale else None,
        funding=await funding_of(client, opened, scenario.financing, newest),
    )


def _holder_result(holder: Account, accounts: Sequence[AccountState]) -> HolderResult:
    claimed = sum(holder.claimed_usd6 for holder in accounts)
    claimable = sum(holder.earned // EARNED_SCALE for holder in accounts)
    held = sum(holder.balance for holder in accounts)
    return HolderResult(
        name=holder.name,
        address=holder.address,
        shares=held,
        earned_usd6=claimed + claimable,
        claimed_usd6=claimed,
        claimable_usd6=claimable,
    )


async def _exact_income(
    scenario: DemoScenario, events: list[DecodedEvent], until: int
) -> dict[Address, Fraction]:
    numbers = dict.fromkeys(event.log.block_number for event in events)
    times = {number: (await scenario.chain.client.block(number)).time for number in numbers}
    share = StreamAttribution()
    for event in events:
        fields = event.fields
        share.advance(times[event.log.block_number])
        if event.name == "StreamFunded":
            share.fund(fields["endsAt"], Fraction(fields["amountUsd6"]))
        else:
            share.move(fields["from"], fields["to"], fields["value"])
    share.advance(until)
    return {
        earner.owner: income for earner, income in share.income().items() if earner.payee is None
    }


def equations_of(
    scenario: DemoScenario, end: Ending, expected: Mapping[int, EpochFigures]
) -> list[Equation]:
    """Build all equations. The demo succeeds only if all of them hold."""
    opened = scenario.opened
    dues = [snapshot.loan_due_usd6 for snapshot in scenario.snapshots]
    loan = end.share_loan
    billable = sum(hour.billable for hour in expected.values())
    return [
        *_oracle_equations(scenario, end, expected),
        *equations_of_sales(end.sales),
        *(end.wholesale.equations(billable, end.sales.tokens) if end.wholesale else ()),
        *_lease_equations(end, billable, scenario.price_usd6),
        *_waterfall_equations(scenario, end, expected),
        *_stream_equations(end),
        *_balance_equations(opened, end),
        *equations_of_offering(end.funding, opened.term("gpuCount"), expected.values(), end.supply),
        *equations_of_loan(end.funding, opened, end.at, end.waterfall.tranches_assigned, dues),
        *(loan.equations(end.accounts[loan.wallet].claimed_usd6) if loan else ()),
    ]


def _oracle_equations(
    scenario: DemoScenario, end: Ending, expected: Mapping[int, EpochFigures]
) -> list[Equation]:
    epochs = list(scenario.epochs)
    once = [epoch for epoch in epochs if end.counted.get(epoch) == 1]
    alike = [
        epoch
        for epoch in epochs
        if epoch in end.figures and _plain(end.figures[epoch]) == expected[epoch]
    ]
    reading = end.reading
    return [
        equal("epochs of the trace that are Final exactly once", len(epochs), len(once)),
        equal("epochs that are Final in all", len(epochs), sum(end.counted.values())),
        equal("epochs reported as computed from the trace, every figure", len(epochs), len(alike)),
        equal(
            "contracted GPU-seconds: trace = oracle",
            sum(hour.contracted for hour in expected.values()),
            reading.contracted_gpu_seconds,
        ),
        equal(
            "available GPU-seconds: trace = oracle",
            sum(hour.available for hour in expected.values()),
            reading.available_gpu_seconds,
        ),
        equal(
            "billable GPU-seconds: trace = oracle",
            sum(hour.billable for hour in expected.values()),
            reading.billable_gpu_seconds,
        ),
        equal(
            "modelled energy in watt-hours: trace = oracle",
            sum(hour.energy_wh for hour in expected.values()),
            reading.energy_wh,
        ),
    ]


def _plain(figures: ClusterFigures) -> EpochFigures:
    return EpochFigures(
        energy_wh=figures.energy_wh,
        contracted=figures.contracted_gpu_seconds,
        available=figures.available_gpu_seconds,
        busy=figures.busy_gpu_seconds,
        billable=figures.billable_gpu_seconds,
    )


def operating_cost_usd6(opened: LocalCluster, epochs: int, energy_wh: int, available: int) -> int:
    """Compute the operator's cost, rounded down. It is energy × PUE × tariff, plus the `available`
    GPU-seconds at the contracted rate. Energy counts only up to the GPUs' maximum power draw."""
    terms = CostTerms(
        from_epoch=Epoch(0),
        gpu_count=opened.term("gpuCount"),
        gpu_max_power_watts=opened.term("gpuMaxPowerWatts"),
        pue_bps=opened.term("pueBps"),
        tariff_usd6_per_kwh=opened.term("tariffUsd6PerKwh"),
        contracted_rate_usd6_per_gpu_hour=opened.term("contractedRateUsd6PerGpuHour"),
    )
    return math.floor(terms.cost(epochs, energy_wh, available))


def _lease_equations(end: Ending, billable_gpu_seconds: int, price_usd6: int) -> list[Equation]:
    """Check the income from leases. With the market, also check its refunds and its share trade."""
    income_usd6 = end.sales.income.leases_usd6
    if end.market is not None:
        return end.market.equations(income_usd6, _share_sale_proceeds_usd6(end))
    leased_gpu_seconds = end.wholesale.leased_gpu_seconds if end.wholesale else billable_gpu_seconds
    return [
        equal(
            "income of leases = billable GPU-seconds of the trace × price",
            bill_usd6(leased_gpu_seconds, price_usd6),
            income_usd6,
        )
    ]


def _share_sale_proceeds_usd6(end: Ending) -> int:
    """Return the money that the seller got for its shares. The rest of its balance is claimed
    income and any refund from the offering."""
    seller = SELLER.address
    claimed_usd6 = end.accounts[seller].claimed_usd6
    refunded_usd6 = end.funding.subscriptions[seller].refunded_usd6
    return end.balances[seller] - claimed_usd6 - refunded_usd6


def _waterfall_equations(
    scenario: DemoScenario, end: Ending, expected: Mapping[int, EpochFigures]
) -> list[Equation]:
    state = end.waterfall
    opened = scenario.opened
    income = end.sales.income
    spent = sum(
        CUSTOMER_FUNDS_USD6 - end.balances[payer.address] for payer in dev_accounts.CUSTOMERS
    )
    deposited = INFERENCE_FUNDS_USD6 * len(dev_accounts.DEPOSITORS)
    energy_wh = sum(hour.energy_wh for hour in expected.values())
    available = sum(hour.available for hour in expected.values())
    return [
        equal(
            "income received = leases + inference",
            income.leases_usd6 + income.inference_usd6 + end.wholesale_usd6,
            state.received,
        ),
        equal(
            "what left the customers' wallets = leases + deposits for inference + paid by x402",
            income.leases_usd6 + deposited + income.transferred_usd6,
            spent,
        ),
        equal(
            "received = operator + tranches + reserve + holders + undistributed",
            state.received,
            state.operator_assigned
            + state.tranches_assigned
            + state.reserve_assigned
            + state.holders_assigned
            + state.undistributed,
        ),
        equal(
            "operator's cost = energy of the trace × PUE × tariff + available time × rate",
            operating_cost_usd6(opened, len(scenario.epochs), energy_wh, available),
            scenario.final_cost_usd6,
        ),
        equal(
            "holders' part = what was passed to the stream",
            state.holders_assigned,
            state.holders_streamed,
        ),
        equal(
            "passed to the stream = funded in the share",
            state.holders_streamed,
            end.stream.funded_usd6,
        ),
    ]


def _stream_equations(end: Ending) -> list[Equation]:
    stream = end.stream
    claimed = sum(holder.claimed_usd6 for holder in end.accounts.values())
    earned = sum(holder.earned for holder in end.accounts.values())
    furthest = max(
        (
            abs(
                end.exact.get(wallet, 0)
                - holder.claimed_usd6
                - Fraction(holder.earned, EARNED_SCALE)
            )
            for wallet, holder in end.accounts.items()
        ),
        default=Fraction(0),
    )
    left = max((holder.earned for holder in end.accounts.values()), default=0)
    return [
        equal(
            "funded = claimed + earned + remainders + unstreamed, in 2⁻⁷² units",
            stream.funded_usd6 * EARNED_SCALE,
            claimed * EARNED_SCALE
            + earned
            + stream.index_remainder
            + stream.unstreamed
            + stream.funding_remainder,
        ),
        equal("still to stream after two days", 0, stream.unstreamed),
        Equation(
            "furthest that a holder is from the exact model, in units",
            "less than 1",
            f"{float(furthest):.1e}",
            furthest < 1,
        ),
        Equation(
            "most that is left unclaimed to a holder, in units",
            "less than 1",
            f"{float(Fraction(left, EARNED_SCALE)):.6f}",
            left < EARNED_SCALE,
        ),
        equal(
            "shares in issue = shares of all holders",
            end.supply,
            sum(holder.balance for holder in end.accounts.values()),
        ),
    ]


def _balance_equations(opened: LocalCluster, end: Ending) -> list[Equation]:
    state = end.waterfall
    claimed = sum(holder.claimed_usd6 for holder in end.accounts.values())
    received = sum(end.balances[holder.address] for holder in dev_accounts.HOLDERS)
    if end.market is not None:
        # The buyer of shares came with these dollars.
        received -= end.market.traded_usd6
    text = "claimed + refunded"
    due = claimed + end.funding.holders_refunded_usd6
    if end.share_loan is not None:
        text += " − interest on the share loan"
        due -= end.share_loan.interest_usd6
    return [
        equal(
            "stablecoin in the waterfall = its books",
            state.received
            - state.operator_paid
            - state.tranches_paid
            - state.reserve_drawn
            - state.holders_streamed,
            end.balances[opened.waterfall],
        ),
        equal(
            "stablecoin in the share = funded − claimed",
            end.stream.funded_usd6 - claimed,
            end.balances[opened.share],
        ),
        equal(f"stablecoin of the holders = {text}", due, received),
        equal(
            "stablecoin of the operator = paid to it",
            state.operator_paid,
            end.balances[dev_accounts.operator().address],
        ),
    ]
