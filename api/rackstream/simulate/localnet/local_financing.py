"""The financing of the local cluster's GPUs: shares pay for 90 %, and a loan for 10 %.

The loan is small because the cluster earns little: its recorded GPUs are idle for most of a day.
"""

from dataclasses import dataclass

from rackstream.domain.revenue.repayment_tables import REPAYMENTS
from rackstream.domain.types import BPS, DAY_SECONDS, Address
from rackstream.own.clusters.offering_terms import ALLOTMENT_SECONDS, SaleTerms
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.dev_accounts import Account

SUBSCRIPTIONS = dict(
    zip(dev_accounts.HOLDERS, (400_000, 250_000, 200_000, 100_000, 50_000), strict=False)
)
"""How many whole shares each of the first five holders subscribes. The sixth buys later."""

REFUNDED_SHARES = 50_000
"""The shares subscribed by the investor who loses admission and is refunded."""

OFFERED_SHARES = sum(SUBSCRIPTIONS.values()) + REFUNDED_SHARES

OPEN_SECONDS = 3 * DAY_SECONDS
OFFERING_SECONDS = OPEN_SECONDS + ALLOTMENT_SECONDS + DAY_SECONDS
"""The time from the offer until the cluster goes live, including a day for the delivery."""

ON_ORDER_BPS = 3_000

LOAN_BPS = 1_000
"""The fraction of the GPUs' price that the loan pays, in basis points."""
RATE_BPS = 900
PERIODS = 60
REPAYMENT = "level"
TABLE = REPAYMENTS[REPAYMENT](RATE_BPS, PERIODS)
_LENDERS_BPS = dict(zip(dev_accounts.LENDERS, (6_000, 4_000), strict=True))


@dataclass(frozen=True)
class LocalFinancing:
    """A completed offering, and the contract of the cluster's loan. `steps` lists what happened
    until the cluster went live, each event with its Unix time."""

    offering: Address
    vehicle: Address
    facility: Address
    terms: SaleTerms
    principal_usd6: int
    steps: tuple[tuple[int, str], ...]


def loan_usd6(hardware_usd6: int) -> int:
    return hardware_usd6 * LOAN_BPS // BPS


def share_price_usd6(hardware_usd6: int) -> int:
    """Return the price of a whole share in the offering, rounded down."""
    return (hardware_usd6 - loan_usd6(hardware_usd6)) // sum(SUBSCRIPTIONS.values())


def commitment_usd6(lender: Account, principal_usd6: int) -> int:
    return principal_usd6 * _LENDERS_BPS[lender] // BPS
