"""Mistyped input is refused, and no message offers a wrong value to paste back."""

import pytest

from rackstream.base.tables.numbers import parse_amounts
from rackstream.domain.errors import Malformed
from rackstream.own.platform.rollout import RoleHolders

CHECKSUMMED_ADDRESS = "0x5aAeb6053F3E94C9b9A09f33669435E7Ef1BeAed"


def test_role_holders__mistyped_admin__is_refused():
    mistyped_admin = CHECKSUMMED_ADDRESS.replace("6053", "6035")
    other_roles = [CHECKSUMMED_ADDRESS] * 5
    with pytest.raises(Malformed, match=r"admin .* has a typing error"):
        RoleHolders(mistyped_admin, *other_roles, [])


@pytest.mark.parametrize(
    ("cell", "readings"), [("1.000", "1 or 1000"), ("1.234", "1.2340 or 1234")]
)
def test_parse_amounts__ambiguous_point__offers_unambiguous_readings(cell, readings):
    with pytest.raises(Malformed, match=f"expected {readings}: the point"):
        parse_amounts([(2, cell)], "shares", separator=";")


def test_parse_amounts__column_shows_a_decimal_comma__points_separate_thousands():
    assert parse_amounts([(2, "1.234"), (3, "2,5")], "shares", separator=";") == [
        1_234_000_000,
        2_500_000,
    ]
