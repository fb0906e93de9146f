"""Decides how a cluster can be sold for a price, before anything is sent.

An auction fails if no bid reaches its floor, and the next floor is then a quarter lower. So a route
is a way to open auctions, and their number. Each route has a lowest price.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from statistics import mean
from typing import Final

from rackstream.chain.contract_accounts import delegate_of
from rackstream.chain.contracts import totals
from rackstream.chain.contracts.prepayments import read_prepaid
from rackstream.chain.plan import NEXT_BLOCK
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Conflict, Incoherent
from rackstream.domain.formatting import UNIT, price, share_count, shares
from rackstream.domain.revenue.debt_service import interest_up, next_floor_up
from rackstream.domain.revenue.financing_limits import MIN_RAISE_BPS
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import BPS, DAY_SECONDS, EPOCH_SECONDS, Address
from rackstream.finance.auctions.reader import Sale, Stage
from rackstream.finance.loans.reader.loans import LoanReading, read_loans
from rackstream.finance.votes.reader import read_votes
from rackstream.library.shortcuts.business_days import PlannedDay
from rackstream.own.clusters.governance import Exclusion, governance_of
from rackstream.own.clusters.outlook import cost_terms

_VOTE_DAYS: Final = 11
_AUCTION_DAYS: Final = 31
"""Each has a day to spare."""

_MAX_WAIT_DAYS: Final = 120
"""How long a sale waits for a loan to default. No grace period is longer."""

MAX_AUCTIONS: Final = 20
"""The last of these has less than 0.5 % of the first floor."""

_LOWER_FLOOR_SECONDS: Final = 60 * DAY_SECONDS
"""How long after a failed auction's opening the next one can open with a lower floor."""

_FORECAST_DAYS: Final = _MAX_WAIT_DAYS + MAX_AUCTIONS * _AUCTION_DAYS + 1

_QUORUM_PARTS: Final = 5


@dataclass(frozen=True)
class ByVote:
    voters: Sequence[Address]


@dataclass(frozen=True, kw_only=True)
class ByDefault:
    """The loan of this `rank` is in default at the Unix time `at`, and stays so."""

    rank: int
    agent: Address
    at: int


@dataclass(frozen=True, kw_only=True)
class _Option:
    """A route, which is a vote unless it has a `default`. `owed_usd6` is the debt to cover."""

    floor_usd6: int
    owed_usd6: int
    default: ByDefault | None = None

    @property
    def min_usd6(self) -> int:
        return max(self.floor_usd6, self.owed_usd6)

    @property
    def obstacle(self) -> str:
        if not self.owed_usd6:
            return f"the minimum price cannot fall that far within {MAX_AUCTIONS} auctions"
        if self.default:
            return (
                "the price must beat an opening bid that repays the senior loans, because they are"
                " not in default"
            )
        return (
            "it does not repay the loans with interest. Selling for less needs a lasting loan"
            f" default, and none is expected within {_MAX_WAIT_DAYS} days"
        )


@dataclass(frozen=True, kw_only=True)
class _Floors:
    """The next auction has the floor `next_usd6` if it opens before `next_until`."""

    first_usd6: int = 0
    next_usd6: int = 0
    next_until: int = 0

    @classmethod
    async def read(cls, sale: Sale, now: int) -> _Floors:
        floor_usd6 = await sale.auction.floor_usd6(block=NEXT_BLOCK)
        governance = await governance_of(sale.vehicle)
        if floor_usd6 is None or governance is None:
            return cls()
        first_usd6 = await governance.covenants.read("firstFloorUsd6", block=NEXT_BLOCK)
        if not sale.bids or sale.stage(now) in (Stage.CURED, Stage.OVERDUE):
            return cls(first_usd6=first_usd6)
        return cls(
            first_usd6=first_usd6,
            next_usd6=next_floor_up(floor_usd6) if sale.lot else floor_usd6,
            next_until=sale.bids[-1].at + _LOWER_FLOOR_SECONDS,
        )

    def starting_at(self, time: int) -> Iterator[tuple[int, int]]:
        """Yield each number of auctions from this time on, and the last one's highest floor."""
        floor_usd6 = self.next_usd6 if time < self.next_until else self.first_usd6
        for count in range(1, MAX_AUCTIONS + 1):
            yield count, floor_usd6
            floor_usd6 = next_floor_up(floor_usd6)


@dataclass(frozen=True, kw_only=True)
class _Prospects:
    """A running auction must first fail, which takes `blocked_days`."""

    now: int
    blocked_days: int
    floors: _Floors
    loans: Sequence[LoanReading]
    incomes_usd6: Sequence[int]

    def by_vote(self) -> Iterator[_Option]:
        opening = self.now + (self.blocked_days + _VOTE_DAYS) * DAY_SECONDS
        for count, floor_usd6 in self.floors.starting_at(opening):
            days = self.blocked_days + count * (_VOTE_DAYS + _AUCTION_DAYS)
            yield _Option(floor_usd6=floor_usd6, owed_usd6=_owed_up(self.loans, days))

    def by_default(self) -> Iterator[_Option]:
        """Yield the routes whose default the repeated days cannot cure, the most senior first."""
        for rank, loan in enumerate(self.loans, start=1):
            seniors = self.loans[: rank - 1]
            defaults = list(_daily_defaults(loan, seniors, self.incomes_usd6, self.now))
            for first in range(self.blocked_days, _MAX_WAIT_DAYS + 1):
                if first > self.blocked_days and defaults[first - 1]:
                    continue
                at = self.now + first * DAY_SECONDS
                default = ByDefault(rank=rank, agent=loan.state.terms.agent, at=at)
                for count, floor_usd6 in self.floors.starting_at(at):
                    last = first + count * _AUCTION_DAYS
                    if all(defaults[first : last + 1]):
                        owed_usd6 = _outbidding_up(seniors, last)
                        yield _Option(floor_usd6=floor_usd6, owed_usd6=owed_usd6, default=default)


async def choose_route(
    platform: Platform, sale: Sale, price_usd6: int, day: PlannedDay | None
) -> ByVote | ByDefault:
    """`day` is repeated during the sale. Raises Incoherent with a price that works."""
    now = await platform.now()
    loans = await _loans(platform, sale.cluster_id)
    free_at = sale.lot.ends_at if sale.lot and sale.stage(now) is Stage.BIDDING else now
    prospects = _Prospects(
        now=now,
        blocked_days=-((now - free_at) // DAY_SECONDS),
        floors=await _Floors.read(sale, now),
        loans=loans,
        incomes_usd6=await _incomes_usd6(platform, sale.cluster_id, day, now),
    )
    too_high = []
    for option in chain(prospects.by_vote(), prospects.by_default()):
        if price_usd6 >= option.min_usd6:
            return option.default or ByVote(await _voters(platform, sale.cluster_id))
        too_high.append(option)
    lowest = min(too_high, key=lambda option: option.min_usd6)
    # The debt grows every second, and the suggested price must still work when the user tries it.
    rate_bps = max((loan.service.rate_bps for loan in loans), default=0)
    owed_usd6 = lowest.owed_usd6 + interest_up(lowest.owed_usd6, rate_bps, DAY_SECONDS)
    raise too_low(price_usd6, max(lowest.floor_usd6, owed_usd6), lowest.obstacle)


async def first_bid_usd6(platform: Platform, cluster_id: int, rank: int) -> int:
    """The bid with which a loan's agent can open an auction today. It repays the senior loans."""
    return _owed_up((await _loans(platform, cluster_id))[: rank - 1], days=1)


async def _loans(platform: Platform, cluster_id: int) -> Sequence[LoanReading]:
    reading = await read_loans(platform, cluster_id, await platform.client.block())
    return reading.loans if reading else ()


def too_low(price_usd6: int, min_usd6: int, reason: str) -> Incoherent:
    whole_usd6 = -(-min_usd6 // UNIT) * UNIT
    return Incoherent(
        f"{price(price_usd6)} is too low: {reason}. Sell for {price(whole_usd6)} or more",
        value=price_usd6,
        limit=whole_usd6,
    )


def _owed_up(loans: Sequence[LoanReading], days: int) -> int:
    """The most that the loans can be owed after this time."""
    return sum(
        loan.debt_usd6 + interest_up(loan.debt_usd6, loan.service.rate_bps, days * DAY_SECONDS)
        for loan in loans
    )


def _outbidding_up(seniors: Sequence[LoanReading], days: int) -> int:
    """A bid that beats the first one, and repays `seniors`, in an auction that ends in `days`."""
    first_usd6 = _owed_up(seniors, days - _AUCTION_DAYS + 1)
    if not first_usd6:
        return 0
    return max(_owed_up(seniors, days), first_usd6 * (BPS + MIN_RAISE_BPS) // BPS + UNIT)


def _daily_defaults(
    loan: LoanReading, seniors: Sequence[LoanReading], incomes_usd6: Sequence[int], now: int
) -> Iterator[bool]:
    """Predict whether the loan is in default after 0, 1, 2… days. Errs towards a cure."""
    paid = 0
    for days, income in enumerate(incomes_usd6):
        seconds = days * DAY_SECONDS
        for_seniors = sum(
            senior.service.due_up(now, now + seconds) for senior in seniors if senior.debt_usd6
        )
        # The loan keeps what it was paid, even if the income stops.
        paid = max(paid, income - for_seniors)
        # Arrears bear no interest, and early payments save some.
        principal = max(loan.state.principal_usd6 - paid, 0)
        debt = loan.debt_usd6 + interest_up(principal, loan.service.rate_bps, seconds) - paid
        # Payments and graces are whole days apart, so a default can be a matter of seconds.
        margin = EPOCH_SECONDS if days else 0
        late_seconds = loan.service.late_seconds(debt, now + seconds)
        yield late_seconds > loan.state.terms.grace_seconds + margin


async def _incomes_usd6(
    platform: Platform, cluster_id: int, day: PlannedDay | None, now: int
) -> list[int]:
    """Predict the total income after running costs in 0, 1, 2… days, with prepaid revenue."""
    state = await platform.waterfall.state(cluster_id)
    prepaid = await read_prepaid(platform, cluster_id)
    waiting_usd6 = state.undistributed - state.operator_shortfall
    daily_usd6 = await _after_costs_usd6(platform, cluster_id, day) if day else 0
    return [
        waiting_usd6 + days * daily_usd6 + replace(prepaid, now=now + days * DAY_SECONDS).due_usd6
        for days in range(_FORECAST_DAYS)
    ]


async def _after_costs_usd6(platform: Platform, cluster_id: int, day: PlannedDay) -> int:
    spec, _ = await platform.registry.spec_at(cluster_id, epoch_at(await platform.now()))
    gpu_hours = 24 * spec.gpu_count
    uptime = mean(hour.uptime for hour in day.hours)
    utilisation = mean(hour.utilisation for hour in day.hours)
    watts = mean(hour.watts for hour in day.hours)
    available_seconds = int(spec.gpu_count * DAY_SECONDS * uptime)
    cost = cost_terms(spec).cost(24, int(gpu_hours * watts), available_seconds)
    return int(gpu_hours * utilisation * day.rent_usd6 + day.revenue_usd6 - cost)


async def _voters(platform: Platform, cluster_id: int) -> list[Address]:
    """Choose the fewest holders that reach the quorum. Raises Conflict if all of them do not."""
    votes, _ = await read_votes(platform, cluster_id)
    share = votes.seat.share
    transfers = await totals.share_supply(share, platform.block_of("ClusterRegistry")).events()
    receivers = dict.fromkeys(transfer.fields["to"] for transfer in transfers)
    balances = {holder: await share.balance_of(holder) for holder in receivers}
    quorum = await share.total_supply() // _QUORUM_PARTS
    voters = []
    cast = 0
    for holder in sorted(balances, key=balances.__getitem__, reverse=True):
        has_code = bool(await platform.client.code_at(holder))
        is_contract = has_code and await delegate_of(platform.client, holder) is None
        if not is_contract and await votes.seat.governor.exclusion_of(holder) is Exclusion.NONE:
            voters.append(holder)
            cast += balances[holder]
            if cast >= quorum:
                return voters
    raise Conflict(
        f"a sale needs the votes of {share_count(quorum)}, but only {shares(cast)} can vote."
        " Sponsor, operator and related parties have no vote, and a contract's vote cannot be"
        " simulated: transfer shares to another account",
        value=cast,
        limit=quorum,
    )
