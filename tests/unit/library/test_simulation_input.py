"""How `simulate` reads its arguments."""

from __future__ import annotations

import pytest
from pandas import Series, date_range

from rackstream.library.simulating.daily_values import is_by_cluster


@pytest.mark.parametrize(
    ("labels", "expected"),
    [
        (["TX", "DE"], True),
        (None, False),
        (["2027-01-01", "2027-01-02"], False),
        (date_range("2027-01-01", periods=2), False),
    ],
)
def test_series__by_its_labels__is_for_clusters_or_for_days(labels, expected):
    assert is_by_cluster(Series([2, 0.3], index=labels)) is expected
