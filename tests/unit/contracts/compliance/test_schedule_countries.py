"""HoldingRules.scheduleCountries: exclusion with notice once shares are issued, admission at once.

caller is the issuer of the share's cluster
a country below 1 or above 999 → CountryOutOfRange
├─ nothing issued, or admitted again → at once
└─ excluded with shares issued → after the notice
either replaces the countries that were scheduled
"""

import ape
import pytest
from ape.api import AccountAPI, ReceiptAPI

from rackstream.chain import roles
from tests.support.contracts.compliance import NETHERLANDS, NOTICE_SECONDS, USA, LimitedShare
from tests.support.contracts.scenario import Scenario

COUNTRIES = [1, 255, 256, NETHERLANDS, USA, 999]
GERMANY = 276
NOTHING_SCHEDULED: tuple[list[int], int] = ([], 0)


@pytest.fixture
def issued_share(
    scenario: Scenario, limited_share: LimitedShare, holder: AccountAPI
) -> LimitedShare:
    scenario.attest(holder)
    limited_share.issue(holder, 500)
    return limited_share


def schedule(share: LimitedShare, countries: list[int], excluded: bool) -> ReceiptAPI:
    receipt: ReceiptAPI = share.rules.scheduleCountries(
        share.token, countries, excluded, sender=share.issuer
    )
    return receipt


def logged_changes(share: LimitedShare, receipt: ReceiptAPI) -> list[tuple[int, bool]]:
    """What a transaction announced as changed."""
    events = receipt.decode_logs(share.rules.CountryExclusionChanged)
    assert all(event.share == share.token.address for event in events)
    return [(event.country, event.excluded) for event in events]


def excluded_among(share: LimitedShare, *countries: int) -> list[int]:
    return [one for one in countries if share.rules.isCountryExcluded(share.token, one)]


def scheduled(share: LimitedShare) -> tuple[list[int], int]:
    answer = share.rules.scheduledCountries(share.token)
    return list(answer.countries), int(answer.fromAt)


def test_schedule_countries__nothing_issued__applies_at_once(limited_share):
    receipt = schedule(limited_share, COUNTRIES, excluded=True)
    assert logged_changes(limited_share, receipt) == [(country, True) for country in COUNTRIES]
    adjacent_codes = [2, 254, 257, 998]
    assert excluded_among(limited_share, *COUNTRIES, *adjacent_codes) == COUNTRIES
    assert scheduled(limited_share) == NOTHING_SCHEDULED

    [event] = receipt.decode_logs(limited_share.rules.CountriesScheduled)
    assert event.share == limited_share.token.address
    assert event.issuer == limited_share.issuer.address
    assert list(event.countries) == COUNTRIES
    assert event.excluded
    assert event.fromAt == receipt.timestamp


def test_schedule_countries__excluded_already__logs_only_new_countries(limited_share):
    schedule(limited_share, [NETHERLANDS], excluded=True)

    receipt = schedule(limited_share, [NETHERLANDS, USA, USA], excluded=True)

    assert logged_changes(limited_share, receipt) == [(USA, True)]


def test_schedule_countries__shares_issued__excluded_after_the_notice(issued_share):
    receipt = schedule(issued_share, [NETHERLANDS, USA], excluded=True)

    assert excluded_among(issued_share, NETHERLANDS, USA) == []
    assert logged_changes(issued_share, receipt) == []
    assert scheduled(issued_share) == ([NETHERLANDS, USA], receipt.timestamp + NOTICE_SECONDS)
    [event] = receipt.decode_logs(issued_share.rules.CountriesScheduled)
    assert event.fromAt == receipt.timestamp + NOTICE_SECONDS


def test_schedule_countries__again_within_the_notice__replaces_and_restarts_the_notice(
    issued_share,
):
    schedule(issued_share, [NETHERLANDS, USA, 1], excluded=True)
    receipt = schedule(issued_share, [GERMANY], excluded=True)
    assert scheduled(issued_share) == ([GERMANY], receipt.timestamp + NOTICE_SECONDS)


def test_schedule_countries__admitted_again__applies_at_once_and_nothing_stays_scheduled(
    limited_share, scenario, holder
):
    schedule(limited_share, [NETHERLANDS, USA], excluded=True)
    scenario.attest(holder)
    limited_share.issue(holder, 500)
    schedule(limited_share, [GERMANY], excluded=True)  # Only scheduled, because shares exist.
    never_excluded = 999

    receipt = schedule(limited_share, [USA, never_excluded], excluded=False)

    assert logged_changes(limited_share, receipt) == [(USA, False)]
    assert excluded_among(limited_share, NETHERLANDS, USA) == [NETHERLANDS]
    assert scheduled(limited_share) == NOTHING_SCHEDULED


def test_schedule_countries__for_one_share__does_not_affect_another(limited_share, scenario):
    schedule(limited_share, [NETHERLANDS], excluded=True)
    other = scenario.deployer.address
    assert not limited_share.rules.isCountryExcluded(other, NETHERLANDS)


@pytest.mark.parametrize("excluded", [False, True])
@pytest.mark.parametrize("country", [0, 1_000, 65_535])
def test_schedule_countries__country_out_of_range__refused(limited_share, country, excluded):
    with ape.reverts(
        limited_share.rules.HoldingRules_CountryOutOfRange, country=country, limit=999
    ):
        schedule(limited_share, [NETHERLANDS, country], excluded)


def test_schedule_countries__issuer_of_another_cluster__refused(
    scenario, limited_share, other_issuer
):
    scenario.register_cluster(other_issuer)
    with ape.reverts(
        limited_share.rules.Authorised_MissingPower,
        account=other_issuer.address,
        power=roles.ISSUER,
        clusterId=limited_share.cluster_id,
    ):
        limited_share.rules.scheduleCountries(
            limited_share.token, [NETHERLANDS], True, sender=other_issuer
        )
