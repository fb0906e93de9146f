"""`rackstream share limits`."""

import pytest

from rackstream.domain.errors import OutOfRange
from rackstream.domain.formatting import parse_utc, utc
from rackstream.own.shares.contract import HoldingLimits, InvestorClass
from rackstream.own.shares.plans import LimitChange
from tests.support.contracts.income import now
from tests.support.contracts.scenario import SHARE, travel_to

NO_LIMITS = HoldingLimits(0, 0, 0, (0, 0, 0), excludes_countries=False)
WEEK = 7 * 86_400


@pytest.fixture
def run_limits(terminal, share, issuer):
    """Runs a verb and returns its lines."""

    def run(verb, options="", account=issuer):
        return terminal.ok(f"share limits {verb} 1 --yes {options}", account).splitlines()

    return run


def test_set__nothing_issued__is_in_force_at_once(terminal, run_limits):
    assert terminal.ok("share limits view 1") == "investors in cluster 1: 0\nin force: no limits\n"

    lines = run_limits(
        "set",
        "--min-shares 2.5 --max-shares 100 --max-holders 50 --lock-retail 2099-01-01T12:00"
        " --exclude 276 --exclude 528",
    )

    assert lines[1:] == [
        "in force: at least 2.5 shares per investor; at most 100 shares per investor;"
        " at most 50 investors; retail investors locked until 2099-01-02 00:00 UTC;"
        " countries excluded: Germany (276), Netherlands (528)",
    ]
    _holders, in_force = run_limits("set", "--max-shares 0 --admit 276")
    assert in_force == (
        "in force: at least 2.5 shares per investor; at most 50 investors;"
        " retail investors locked until 2099-01-02 00:00 UTC; countries excluded:"
        " Netherlands (528)"
    )
    rules = terminal.json("share limits view 1")
    assert rules["limits"]["maxHolders"] == 50
    assert rules["excludedCountries"] == [528]


def test_set__tighter_with_shares_issued__waits_for_its_notice(
    terminal, run_limits, recorded_scenario, share, holder, keeper
):
    recorded_scenario.issue(share, [holder], [10 * SHARE])

    holders, in_force, scheduled = run_limits("set", "--min-shares 1")

    at = now() + WEEK
    assert holders == "investors in cluster 1: 1"
    assert in_force == "in force: no limits"
    assert scheduled.startswith(
        f"scheduled, can be applied from {utc(at)} (`rackstream share limits apply 1"
    )
    assert f"cannot be applied until {utc(at)}" in terminal.refused("share limits apply 1", keeper)
    travel_to(at)
    assert run_limits("apply", account=keeper)[1:] == ["in force: at least 1 share per investor"]


def test_set__another_limit_in_the_meantime__keeps_what_was_scheduled(
    run_limits, recorded_scenario, share, holder
):
    recorded_scenario.issue(share, [holder], [10 * SHARE])
    run_limits("set", "--min-shares 1 --exclude 276 --exclude 250")

    _holders, _in_force, *scheduled = run_limits("set", "--max-holders 9 --exclude 528 --admit 250")

    assert [line.partition("`): ")[2] for line in scheduled] == [
        "at least 1 share per investor; at most 9 investors; countries excluded",
        "countries excluded: Germany (276), Netherlands (528)",
    ]
    _holders, _in_force, _limits, countries = run_limits("set", "--admit 250")
    assert countries.endswith("countries excluded: Germany (276), Netherlands (528)")
    assert run_limits("cancel") == ["investors in cluster 1: 1", "in force: no limits"]


def test_set__no_change__sends_nothing(terminal, run_limits, issuer):
    run_limits("set", "--max-holders 9")

    assert terminal.json("share limits set 1 --max-holders 9", issuer)["steps"] == []
    assert "name a limit to change" in terminal.refused("share limits set 1", issuer)


@pytest.mark.parametrize(
    ("change", "words"),
    [
        (LimitChange(min_holding=2**64), "minimum holding is 18446744073709551616"),
        (LimitChange(max_holding=2**64), "maximum holding is 18446744073709551616"),
        (LimitChange(max_holders=2**32), "4294967296, but must be between 0 and 4294967295"),
        (
            LimitChange(locked_until={InvestorClass.RETAIL: parse_utc("2149-06-06T00:00:01")}),
            "day of a lock-up is 65536, but must be between 0 and 65535",
        ),
    ],
)
def test_applied_to__more_than_the_contract_can_store__is_refused(change, words):
    with pytest.raises(OutOfRange, match=words):
        change.applied_to(NO_LIMITS)
