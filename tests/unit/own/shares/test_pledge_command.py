"""`rackstream pledge`."""

import pytest

from rackstream.domain.errors import ContractReverted
from rackstream.domain.formatting import utc
from rackstream.own.shares import plans, reader
from tests.support.contracts.enforcement import DAY, let_take, open_registered_share
from tests.support.contracts.income import now
from tests.support.contracts.scenario import SHARE, USD, travel_to

OWNED = 10 * SHARE


@pytest.fixture(scope="module", autouse=True)
def holdings(recorded_scenario, share, admin, holder, keeper, relayer):
    """The holder has all shares. The keeper and the relayer are takers."""
    recorded_scenario.issue(share, [holder], [OWNED])
    let_take(recorded_scenario, admin, keeper, relayer)


def pledges_of(record, owner):
    return record.read(lambda platform: reader.read_pledges(platform, owner.address))


def test_allow_taker__twice__is_done_once(terminal, admin, holder, attacker):
    create = f"pledge create 1 --taker {attacker.address} --shares 1"
    allow = f"pledge allow-taker --taker {attacker.address}"
    assert "has not approved it to take pledges" in terminal.refused(create, holder)
    assert len(terminal.json(f"{allow} --from {admin.address}")["steps"]) == 1

    assert "can now" in terminal.run(f"pledge allow-taker --taker {attacker.address}", admin).stdout

    assert terminal.json(allow, admin)["steps"] == []
    assert terminal.json(create, holder)["pledged"] == SHARE


def test_create__same_pledge_again__needs_the_flag(terminal, record, share, holder, keeper):
    line = f"pledge create 1 --taker {keeper.address} --shares 1"
    terminal.ok(line, holder)

    assert "already pledged 1 share" in terminal.refused(line, holder)
    again = terminal.json(f"{line} --again --until 2099-01-01", holder)
    third = terminal.run(f"{line} --again --yes", holder)

    # A date does not shorten a pledge without an end, and the owner is told.
    assert again["terms"][0].startswith("Until it releases them")
    assert third.stdout == f"{holder.address} has pledged 3 shares to {keeper.address}\n"
    assert pledges_of(record, holder) == [
        reader.Pledge(1, keeper.address, amount=3 * SHARE, assigned=0, expires_at=None, payee=None)
    ]
    assert share.availableBalanceOf(holder) == OWNED - 3 * SHARE


def test_create__with_an_assignment__does_both_or_nothing(terminal, holder, other_holder, keeper):
    line = f"pledge create 1 --taker {keeper.address} --shares 8 --payee {other_holder.address}"
    assert "must be used together" in terminal.refused(line, holder)
    assert "at most the 8 unassigned shares" in terminal.refused(f"{line} --assign 9", holder)

    output = terminal.ok(f"{line} --assign 5", holder)

    assert f"the income of 5 of them goes to {other_holder.address}" in output
    assert terminal.json("pledge list", holder)["pledges"] == [
        {
            "clusterId": 1,
            "taker": keeper.address,
            "amount": 8 * SHARE,
            "assigned": 5 * SHARE,
            "expiresAt": None,
            "payee": other_holder.address,
        }
    ]


def test_release__expired_pledge__is_open_to_anybody(terminal, record, holder, keeper, attacker):
    ends = now() + DAY
    record.send(holder, plans.pledge, 1, keeper.address, SHARE, until=ends)
    line = f"pledge release 1 --owner {holder.address} --expired {keeper.address}"

    assert pledges_of(record, holder)[0].expires_at == ends
    assert f"lasts until {utc(ends)}" in terminal.refused(line, attacker)
    travel_to(ends)
    assert terminal.json(line, attacker)["released"] == SHARE
    assert pledges_of(record, holder) == []


def test_pledge__until_the_past__is_refused(record, holder, keeper):
    with pytest.raises(ContractReverted, match=r"ClusterShare_ExpiryInPast\(expiresAt=1,"):
        record.send(holder, plans.pledge, 1, keeper.address, SHARE, until=1)


def test_read_pledges__two_takers__lists_the_oldest_first(record, holder, keeper, relayer):
    record.send(holder, plans.pledge, 1, relayer.address, SHARE)
    record.send(holder, plans.pledge, 1, keeper.address, 2 * SHARE)

    found = [(pledge.taker, pledge.amount) for pledge in pledges_of(record, holder)]

    assert found == [(relayer.address, SHARE), (keeper.address, 2 * SHARE)]


def test_release__a_part_and_the_rest__frees_all(terminal, record, share, holder, keeper):
    record.send(holder, plans.pledge, 1, keeper.address, 3 * SHARE)
    line = f"pledge release 1 --owner {holder.address}"

    assert terminal.json(f"{line} --shares 1", keeper)["released"] == SHARE
    assert "already released 1 share" in terminal.refused(f"{line} --shares 1", keeper)
    rest = terminal.run(f"pledge release 1 --owner {holder.address} --yes", keeper)

    assert rest.stdout == f"2 shares of {holder.address} released\n"
    assert share.availableBalanceOf(holder) == OWNED
    assert f"no shares to {keeper.address}" in terminal.refused(line, keeper)


def test_pledge__assigned_income__goes_to_the_payee_until_released(
    record, recorded_scenario, holder, other_holder, keeper, customer
):
    """The holder owns all ten shares. Rounding may cost one unit."""
    taker = keeper
    payee = other_holder
    held_share = open_registered_share(recorded_scenario, customer)
    share = held_share.share
    cluster_id = held_share.cluster_id
    stablecoin = recorded_scenario.system.stablecoin
    recorded_scenario.issue(share, [holder], [OWNED])
    assignment = 5 * SHARE, payee.address
    record.send(holder, plans.pledge, cluster_id, taker.address, 8 * SHARE, assignment=assignment)

    # The income of five shares is assigned, so the payee earns half of the first $100.
    share.fund(100 * USD, 1, sender=customer)
    travel_to(now() + 2 * DAY)

    # After the release, the holder earns all of the second $100.
    record.send(taker, plans.release, cluster_id, holder.address)
    share.fund(100 * USD, 1, sender=customer)
    travel_to(now() + 2 * DAY)

    share.claimAssigned(holder, payee, sender=taker)
    assert stablecoin.balanceOf(payee) == 50 * USD - 1
    assert share.claimableUsd6(holder) in (150 * USD - 1, 150 * USD)
