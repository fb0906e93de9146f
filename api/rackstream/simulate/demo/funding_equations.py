"""The equations that check the demo's offering and loan.

They are the invariants listed in tests/invariant/finance/README.md, except the invariant for
winding up a cluster. `rackstream scenario default` checks that one.
"""

import math
from collections.abc import Iterable, Sequence
from fractions import Fraction
from itertools import pairwise

from rackstream.chain.views import EARNED_SCALE
from rackstream.domain.formatting import UNIT
from rackstream.domain.revenue.debt_service import DebtService, hardware_value_down
from rackstream.domain.types import BPS, EPOCH_SECONDS, YEAR_SECONDS
from rackstream.simulate.demo.equation import Equation, at_most, equal
from rackstream.simulate.demo.expected_figures import EpochFigures
from rackstream.simulate.demo.funding import WITHOUT_SHARES, Funding, LoanMovement
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.cluster_setup import LocalCluster
from rackstream.simulate.localnet.local_financing import (
    OFFERED_SHARES,
    RATE_BPS,
    REFUNDED_SHARES,
    SUBSCRIPTIONS,
    TABLE,
)

_MIN_AVAILABLE = Fraction(95, 100)
_MAX_LOAN_TO_VALUE = Fraction(65, 100)


def equations_of_offering(
    funding: Funding, gpus: int, hours: Iterable[EpochFigures], supply: int
) -> list[Equation]:
    """Build the offering's equations. `hours` has the metrics computed from the trace, and `supply`
    is the number of issued shares."""
    financing = funding.financing
    totals = funding.totals
    balances = funding.balances
    price = financing.terms.price_usd6
    issued = sum(SUBSCRIPTIONS.values())
    has_passed = any(hour.available >= _MIN_AVAILABLE * gpus * EPOCH_SECONDS for hour in hours)
    earned = Fraction(BPS if has_passed else financing.terms.on_order_bps, BPS)
    subscriptions = funding.subscriptions.values()
    kept = Fraction(totals.released_usd6, issued)
    fair = [
        stake
        for stake in subscriptions
        if stake.refunded_usd6
        == stake.shares * price - (math.ceil(stake.shares * kept) if stake.is_allotted else 0)
    ]
    refunded = sum(stake.refunded_usd6 for stake in subscriptions)
    return [
        equal(
            "stablecoin in the offering = subscribed − refunded − released",
            OFFERED_SHARES * price - refunded - totals.released_usd6,
            balances[financing.offering],
        ),
        equal(
            "shares in issue = shares paid for and allotted",
            sum(stake.shares for stake in subscriptions if stake.is_allotted) * UNIT,
            supply,
        ),
        equal(
            "GPUs accepted = all if 95 % were available in an hour of the trace, else none",
            gpus if has_passed else 0,
            totals.accepted_gpus,
        ),
        equal(
            "released = price of the issued shares × (part on order + the rest if accepted)",
            math.floor(issued * price * earned),
            totals.released_usd6,
        ),
        equal(
            "investors refunded what they paid less their part of what was released",
            len(subscriptions),
            len(fair),
        ),
        equal(
            "stablecoin of the refused and the refunded investor = what they came with",
            len(WITHOUT_SHARES) * REFUNDED_SHARES * price,
            sum(balances[party.address] for party in WITHOUT_SHARES),
        ),
        at_most(
            "left in escrow after the delivery date: less than a unit per investor",
            len(SUBSCRIPTIONS) - 1,
            totals.escrow_usd6,
        ),
        equal(
            "stablecoin of the supplier = released + lent",
            totals.released_usd6 + funding.loan.lent_usd6,
            balances[dev_accounts.SUPPLIER.address],
        ),
        equal("stablecoin in the Vehicle", 0, balances[financing.vehicle]),
    ]


def equations_of_loan(
    funding: Funding, opened: LocalCluster, now: int, assigned_usd6: int, dues_usd6: Sequence[int]
) -> list[Equation]:
    """Build the loan's equations. `assigned_usd6` is the total that the waterfall assigned to
    lenders. `dues_usd6` lists, for each snapshot of the demo, the total due by then."""
    financing = funding.financing
    loan = funding.loan
    balances = funding.balances
    lent = sum(move.lent_usd6 for move in funding.movements)
    lent_at = max((move.at for move in funding.movements if move.lent_usd6), default=now)
    incurred = lent + math.ceil(exact_interest(funding.movements, now))
    scheduled = DebtService(lent, RATE_BPS, lent_at, TABLE).scheduled_down(now)
    wallets = sum(balances[lender.address] for lender in dev_accounts.LENDERS)
    return [
        at_most(
            "lent ≤ 65 % of the accepted GPUs' value, and ≤ what shares left of their price",
            _lendable_usd6(funding, opened, lent_at),
            lent,
        ),
        equal(
            "debt = lent + exact interest, rounded up − the waterfall's line for lenders",
            incurred - assigned_usd6,
            funding.debt_usd6,
        ),
        equal(
            "fallen due = lent + exact interest, rounded up − principal left by the schedule",
            incurred - scheduled,
            funding.due_usd6,
        ),
        equal(
            "snapshots at which less had fallen due than before",
            0,
            sum(after < before for before, after in pairwise(dues_usd6)),
        ),
        equal(
            "booked − claimed = lenders' unclaimed money + remainder, in 2⁻⁷² units",
            (loan.booked_usd6 - loan.claimed_usd6) * EARNED_SCALE,
            funding.unclaimed + loan.remainder,
        ),
        equal(
            "stablecoin of lenders and facility = not lent + the waterfall's line for lenders",
            financing.principal_usd6 - lent + assigned_usd6,
            wallets + balances[financing.facility],
        ),
    ]


def exact_interest(movements: Sequence[LoanMovement], until: int) -> Fraction:
    """Compute the interest accrued by the Unix time `until`, in 10⁻⁶ dollars. A payment goes to
    interest before principal. Unpaid interest does not compound."""
    interest = Fraction(0)
    principal = 0
    balance = 0
    for move, following in pairwise([*movements, LoanMovement(until)]):
        balance += move.lent_usd6 - move.booked_usd6
        principal = min(principal + move.lent_usd6, balance + math.ceil(interest))
        interest += Fraction(principal * RATE_BPS * (following.at - move.at), BPS * YEAR_SECONDS)
    return interest


def _lendable_usd6(funding: Funding, opened: LocalCluster, at: int) -> int:
    totals = funding.totals
    price = opened.term("pricePaidUsd6")
    value = hardware_value_down(
        price,
        accepted=totals.accepted_gpus,
        planned=totals.planned_gpus,
        age_seconds=at - opened.first_epoch * EPOCH_SECONDS,
        life_seconds=opened.term("depreciationLifeSeconds"),
    )
    unpaid = price - totals.issued_shares * funding.financing.terms.price_usd6
    return min(
        math.floor(value * _MAX_LOAN_TO_VALUE), unpaid * totals.accepted_gpus // totals.planned_gpus
    )
