"""Countries as people and KYC providers write them."""

import pytest

from rackstream.base.countries import country_name, parse_country
from rackstream.domain.errors import Malformed


@pytest.mark.parametrize(
    ("given", "name"),
    [
        (528, "Netherlands (528)"),
        ("040", "Austria (40)"),
        ("276.0", "Germany (276)"),
        ("nl", "Netherlands (528)"),
        ("NLD", "Netherlands (528)"),
        (" The  Netherlands", "Netherlands (528)"),
        ("United States of America", "United States (840)"),
        ("UK", "United Kingdom (826)"),
        ("Korea, Republic of", "South Korea (410)"),
        ("Cote d’Ivoire", "Côte d'Ivoire (384)"),
        ("900", "country 900"),
    ],
)
def test_parse_country__code_or_name__is_the_country(given, name):
    assert country_name(parse_country(given)) == name


@pytest.mark.parametrize("given", ["", 0, 1_000, "+49", 1, "49", "N/A", "Korea", True, None])
def test_parse_country__anything_else__is_malformed(given):
    with pytest.raises(Malformed):
        parse_country(given)
