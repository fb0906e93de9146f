"""The spellings that all configuration files share."""

import pytest

from rackstream.domain.errors import Malformed
from rackstream.kit import units


@pytest.mark.parametrize(
    ("unit", "spellings", "expected"),
    [
        (units.DOLLARS, [1000, 1000.0, "$1,000", "1,000.00", "1 000", "1_000", "1e3"], 10**9),
        (units.PER_KWH, [0.00005, "$0.00005/kWh", "$0.05/MWh"], 50),
        (units.BARE_PERCENT, [12.5, "12.5", "12.5 %"], 1_250),
        (units.SECONDS, ["2 weeks", "14 days", "336 hours"], 1_209_600),
        (units.HOURS, ["1 year", "12 months", "365 days"], 8_760),
        (units.MONTHS, [18, "18 months", "1.5 years"], 18),
    ],
)
def test_parse__spellings_of_one_value__agree(unit, spellings, expected):
    assert {unit.parse(spelling, "key") for spelling in spellings} == {expected}


@pytest.mark.parametrize(
    ("unit", "value"),
    [
        pytest.param(units.DOLLARS, "1,000", id="comma could be decimal"),
        pytest.param(units.DOLLARS, "5 EUR", id="other currency"),
        pytest.param(units.DOLLARS, "1e999999999", id="huge exponent"),
        pytest.param(units.PER_GPU_HOUR, "$1,050", id="comma in a price"),
        pytest.param(units.PERCENT, 0.5, id="percent or fraction"),
        pytest.param(units.SECONDS, 5, id="no unit"),
        pytest.param(units.HOURS, "1.5 hours", id="no whole hour"),
    ],
)
def test_parse__ambiguous_or_inexact_value__is_refused(unit, value):
    with pytest.raises(Malformed, match="key is"):
        unit.parse(value, "key")
