"""The holdings of `holder` and `other_holder` in the fixtures of the share's tests."""

from fractions import Fraction

from tests.support.contracts.scenario import SHARE

HOLDER_SHARES = 300_000 * SHARE
OTHER_SHARES = 100_000 * SHARE
HOLDER_FRACTION = Fraction(HOLDER_SHARES, HOLDER_SHARES + OTHER_SHARES)
OTHER_FRACTION = 1 - HOLDER_FRACTION


def equals_or_one_less(amount: int, exact: Fraction | int) -> bool:
    """Payouts round down, which can cost one unit."""
    return amount in (exact - 1, exact)
