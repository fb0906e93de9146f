"""How `simulate` reads its arguments."""

from __future__ import annotations

import pytest
from pandas import Series, date_range

from rackstream.library.simulating.daily_values import is_by_cluster


@pytest.mark.parametrize(
    ("labels", "expected"),
    [
        pytest.param(["TX", "DE"], True, id="cluster symbols"),
        pytest.param(None, False, id="no labels"),
        pytest.param(["2027-01-01", "2027-01-02"], False, id="dates as text"),
        pytest.param(date_range("2027-01-01", periods=2), False, id="dates"),
    ],
)
def test_is_by_cluster__series__is_true_only_if_labelled_with_symbols(labels, expected):
    assert is_by_cluster(Series([2, 0.3], index=labels)) is expected
