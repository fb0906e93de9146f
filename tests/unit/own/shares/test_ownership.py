"""A holding as a percentage."""

import pytest

from rackstream.own.shares.messages import describe_ownership


@pytest.mark.parametrize(
    ("units", "text"), [(600_000, "60.00%"), (1_000, "0.10%"), (59, "0.0059%"), (0, "0.00%")]
)
def test_describe_ownership__any_size__is_zero_only_without_shares(units, text):
    assert describe_ownership(units, supply=1_000_000) == text
