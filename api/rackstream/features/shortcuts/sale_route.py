"""Decides how a cluster can be sold for a price, before anything is sent."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.chain.contracts import totals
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
from rackstream.types import Address

_VOTE_DAYS: Final = 11
_AUCTION_DAYS: Final = 31
"""Each has a day to spare."""

_MAX_WAIT_DAYS: Final = 120
"""How long a sale waits for a loan to default. No grace period is longer."""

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


async def choose_route(
    platform: Platform, sale: Sale, price_usd6: int, day: PlannedDay | None
) -> ByVote | ByDefault:
    """`day` is repeated during the sale. Raises Incoherent with the lowest price that works."""
    reading = await read_loans(platform, sale.cluster_id, await platform.client.block())
    loans = reading.loans if reading else ()
    floor_usd6 = await sale.auction.floor_usd6(block=NEXT_BLOCK) or 0
    owed_usd6 = _owed_up(loans, (_VOTE_DAYS + _AUCTION_DAYS) * SECONDS_A_DAY)
    if price_usd6 >= max(floor_usd6, owed_usd6):
        return ByVote(await _voters(platform, sale.cluster_id))
    reason = "it does not repay the loans, and none is heading for a default"
    default = await _lasting_default(platform, sale.cluster_id, loans, day)
    if default:
        seconds = default.at - await platform.now() + _AUCTION_DAYS * SECONDS_A_DAY
        owed_usd6 = min(owed_usd6, _owed_up(loans[: default.rank - 1], seconds))
        reason = "it does not repay the senior loans, which are not in default"
        if price_usd6 >= max(floor_usd6, owed_usd6):
            return default
    if floor_usd6 >= owed_usd6:
        reason = "it is below the auction's floor"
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
    state = await platform.waterfall.state(cluster_id)
    daily_usd6 = await _after_costs_usd6(platform, cluster_id, day) if day else 0

    def is_in_default(rank: int, days: int) -> bool:
        seconds = days * SECONDS_A_DAY
        *seniors, loan = loans[:rank]
        income = state.undistributed - state.operator_shortfall + days * daily_usd6
        income -= sum(
            senior.service.due_up(now, now + seconds) for senior in seniors if senior.debt_usd6
        )
        paid = max(income, 0)
        # Arrears bear no interest, and early payments save some, so this errs towards a cure.
        interest = interest_up(
            max(loan.state.principal_usd6 - paid, 0), loan.service.rate_bps, seconds
        )
        late = loan.service.late_seconds(loan.debt_usd6 + interest - paid, now + seconds)
        return late > loan.state.terms.grace_seconds

    for rank, loan in enumerate(loans, start=1):
        for days in range(_MAX_WAIT_DAYS + 1):
            if is_in_default(rank, days) and is_in_default(rank, days + _AUCTION_DAYS):
                return ByDefault(
                    rank=rank, agent=loan.state.terms.agent, at=now + days * SECONDS_A_DAY
                )
    return None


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
