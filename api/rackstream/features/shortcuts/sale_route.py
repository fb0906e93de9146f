"""Decides how a cluster can be sold for a price, before anything is sent."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Final

from rackstream.chain.contracts import totals
from rackstream.chain.contracts.prepayments import read_prepaid
from rackstream.chain.plan import NEXT_BLOCK
from rackstream.chain.platform import Platform
from rackstream.domain.revenue.debt_service import interest_up
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.errors import Conflict, Incoherent
from rackstream.features.auctions.reader import Sale
from rackstream.features.clusters.governance import Exclusion
from rackstream.features.clusters.outlook import cost_terms
from rackstream.features.loans.reader.loans import LoanReading, read_loans
from rackstream.features.shortcuts.business_days import PlannedDay
from rackstream.features.votes.reader import read_votes
from rackstream.formatting import SECONDS_A_DAY, UNIT, price, shares
from rackstream.types import BPS, Address

_VOTE_DAYS: Final = 11
_AUCTION_DAYS: Final = 31
"""Each has a day to spare."""

_MAX_WAIT_DAYS: Final = 120
"""How long a sale waits for a loan to default. No grace period is longer."""

_QUORUM_PARTS: Final = 5

_MIN_RAISE_BPS: Final = 200
"""Mirrors `Auction.MIN_RAISE_BPS`."""


@dataclass(frozen=True)
class ByVote:
    voters: Sequence[Address]


@dataclass(frozen=True, kw_only=True)
class ByDefault:
    """The loan of this `rank` is in default at the Unix time `at`, and stays so. Its agent's first
    bid must repay the senior loans."""

    rank: int
    agent: Address
    at: int
    first_bid_usd6: int


async def choose_route(
    platform: Platform, sale: Sale, price_usd6: int, day: PlannedDay | None
) -> ByVote | ByDefault:
    """`day` is repeated during the sale. Raises Incoherent with a price that works."""
    reading = await read_loans(platform, sale.cluster_id, await platform.client.block())
    loans = reading.loans if reading else ()
    floor_usd6 = await sale.auction.floor_usd6(block=NEXT_BLOCK) or 0
    owed_usd6 = _owed_up(loans, (_VOTE_DAYS + _AUCTION_DAYS) * SECONDS_A_DAY)
    if price_usd6 >= max(floor_usd6, owed_usd6):
        return ByVote(await _voters(platform, sale.cluster_id))
    reason = "it does not repay the loans with interest, and none is heading for a default"
    default = await _lasting_default(platform, sale.cluster_id, loans, day)
    if default:
        seconds = default.at - await platform.now() + _AUCTION_DAYS * SECONDS_A_DAY
        seniors_usd6 = _owed_up(loans[: default.rank - 1], seconds)
        next_bid_usd6 = default.first_bid_usd6 * (BPS + _MIN_RAISE_BPS) // BPS + UNIT
        owed_usd6 = min(owed_usd6, max(seniors_usd6, next_bid_usd6))
        reason = "it must beat a first bid that repays the senior loans, which are not in default"
        if price_usd6 >= max(floor_usd6, owed_usd6):
            return default
    if floor_usd6 >= owed_usd6:
        reason = "it is below the auction's floor"
    # The debt grows every second, and the suggested price must still work when the user tries it.
    rate_bps = max((loan.service.rate_bps for loan in loans), default=0)
    owed_usd6 += interest_up(owed_usd6, rate_bps, SECONDS_A_DAY)
    raise too_low(price_usd6, max(floor_usd6, owed_usd6), reason)


def too_low(price_usd6: int, min_usd6: int, reason: str) -> Incoherent:
    whole_usd6 = -(-min_usd6 // UNIT) * UNIT
    return Incoherent(
        f"{price(price_usd6)} is too low: {reason}. Sell for {price(whole_usd6)} or more",
        value=price_usd6,
        limit=whole_usd6,
    )


def _owed_up(loans: Sequence[LoanReading], seconds: int) -> int:
    """The most that the loans can be owed after this time."""
    return sum(
        loan.debt_usd6 + interest_up(loan.debt_usd6, loan.service.rate_bps, seconds)
        for loan in loans
    )


async def _lasting_default(
    platform: Platform, cluster_id: int, loans: Sequence[LoanReading], day: PlannedDay | None
) -> ByDefault | None:
    """Find the most senior loan whose default the repeated days cannot cure during an auction."""
    now = await platform.now()
    incomes_usd6 = await _incomes_usd6(platform, cluster_id, day, now)
    for rank, loan in enumerate(loans, start=1):
        seniors = loans[: rank - 1]
        defaults = list(_daily_defaults(loan, seniors, incomes_usd6, now))
        for days in range(_MAX_WAIT_DAYS + 1):
            if all(defaults[days : days + _AUCTION_DAYS + 1]):
                return ByDefault(
                    rank=rank,
                    agent=loan.state.terms.agent,
                    at=now + days * SECONDS_A_DAY,
                    first_bid_usd6=_owed_up(seniors, (days + 1) * SECONDS_A_DAY),
                )
    return None


def _daily_defaults(
    loan: LoanReading, seniors: Sequence[LoanReading], incomes_usd6: Sequence[int], now: int
) -> Iterator[bool]:
    """Predict whether the loan is in default after 0, 1, 2… days. Errs towards a cure."""
    paid = 0
    for days, income in enumerate(incomes_usd6):
        seconds = days * SECONDS_A_DAY
        for_seniors = sum(
            senior.service.due_up(now, now + seconds) for senior in seniors if senior.debt_usd6
        )
        # The loan keeps what it was paid, even if the income stops.
        paid = max(paid, income - for_seniors)
        # Arrears bear no interest, and early payments save some.
        principal = max(loan.state.principal_usd6 - paid, 0)
        debt = loan.debt_usd6 + interest_up(principal, loan.service.rate_bps, seconds) - paid
        yield loan.service.late_seconds(debt, now + seconds) > loan.state.terms.grace_seconds


async def _incomes_usd6(
    platform: Platform, cluster_id: int, day: PlannedDay | None, now: int
) -> list[int]:
    """Predict the total income after running costs in 0, 1, 2… days, with prepaid revenue."""
    state = await platform.waterfall.state(cluster_id)
    prepaid = await read_prepaid(platform, cluster_id)
    waiting_usd6 = state.undistributed - state.operator_shortfall
    daily_usd6 = await _after_costs_usd6(platform, cluster_id, day) if day else 0
    return [
        waiting_usd6 + days * daily_usd6 + replace(prepaid, now=now + days * SECONDS_A_DAY).due_usd6
        for days in range(_MAX_WAIT_DAYS + _AUCTION_DAYS + 1)
    ]


async def _after_costs_usd6(platform: Platform, cluster_id: int, day: PlannedDay) -> int:
    spec, _ = await platform.registry.spec_at(cluster_id, epoch_at(await platform.now()))
    gpu_hours = 24 * spec.gpu_count
    available_seconds = int(spec.gpu_count * SECONDS_A_DAY * day.hour.uptime)
    cost = cost_terms(spec).cost(24, int(gpu_hours * day.hour.watts), available_seconds)
    return int(gpu_hours * day.hour.utilisation * day.rent_usd6 - cost)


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
        is_contract = bool(await platform.client.code_at(holder))
        if not is_contract and await votes.seat.governor.exclusion_of(holder) is Exclusion.NONE:
            voters.append(holder)
            cast += balances[holder]
            if cast >= quorum:
                return voters
    raise Conflict(
        f"a sale needs the votes of {shares(quorum)} shares, but only {shares(cast)} can vote."
        " Sponsor, operator and related parties cannot: transfer shares to another account",
        value=cast,
        limit=quorum,
    )
