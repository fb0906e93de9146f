"""Offices, going live, suspension, related parties and retirement."""

import pytest
from ape import chain

from rackstream.chain import roles
from rackstream.chain.views import ClusterStatus
from rackstream.own.clusters import plans
from tests.support.contracts.scenario import SHARE, current_epoch


@pytest.fixture(scope="module")
def funded_id(recorded_scenario, holder):
    cluster_id = recorded_scenario.register_cluster()
    recorded_scenario.issue(recorded_scenario.open_funding(cluster_id), [holder], [SHARE])
    return cluster_id


@pytest.fixture(scope="module")
def live_id(recorded_scenario, holder):
    return recorded_scenario.live_cluster([holder], [SHARE])[0]


def status_of(recorded_scenario, cluster_id):
    return recorded_scenario.system.registry.statusOf(cluster_id)


def test_appoint__twice__is_done_once(terminal, recorded_scenario, funded_id, issuer, relayer):
    options = f"--power transfer-agent --who {relayer}"

    assert "is now transfer agent" in terminal.ok(f"cluster appoint {funded_id} {options}", issuer)

    assert recorded_scenario.system.authority.hasRole(
        roles.over(roles.TRANSFER_AGENT, funded_id), relayer
    ).isMember
    again = terminal.run(f"cluster appoint {funded_id} {options}", issuer)
    assert again.stdout == f"{relayer} was already transfer agent of cluster {funded_id}\n"


def test_go_live__twice__is_done_once(terminal, recorded_scenario, funded_id, issuer):
    epoch = terminal.json(f"cluster go-live {funded_id}", issuer)["firstEpoch"]

    assert status_of(recorded_scenario, funded_id) == ClusterStatus.LIVE
    assert epoch == current_epoch() + 1
    again = terminal.run(f"cluster go-live {funded_id}", issuer)
    assert again.stdout == f"cluster {funded_id} was already live; first measured epoch: {epoch}\n"


def test_go_live__not_possible__is_explained(terminal, recorded_scenario, funded_id, issuer):
    proposed = recorded_scenario.register_cluster()

    assert "“proposed”, and this needs “funding”" in (
        terminal.refused(f"cluster go-live {proposed}", issuer)
    )
    assert "had no offering" in terminal.refused(
        f"cluster go-live {funded_id} --certificate x", issuer
    )


def test_suspend__live_cluster__is_suspended_until_resumed(
    record, terminal, recorded_scenario, live_id, registrar
):
    terminal.ok(f"cluster suspend {live_id}", registrar)
    assert status_of(recorded_scenario, live_id) == ClusterStatus.SUSPENDED
    assert not record.send(registrar, plans.suspend, live_id)

    terminal.ok(f"cluster resume {live_id}", registrar)
    assert status_of(recorded_scenario, live_id) == ClusterStatus.LIVE
    assert not record.send(registrar, plans.resume, live_id)


def test_retire__live_cluster__is_retired_and_its_books_closed_once(
    terminal, recorded_scenario, live_id, issuer
):
    # A declined prompt aborts. The real run has two steps: retire, and close the books.
    assert terminal.run(f"cluster retire {live_id}", issuer, answer="n").exit_code == 1

    assert len(terminal.json(f"cluster retire {live_id}", issuer)["steps"]) == 2

    # Repeating the command sends nothing.
    height = chain.blocks.height
    assert "already retired" in terminal.run(f"cluster retire {live_id} --yes", issuer).stdout
    assert chain.blocks.height == height
    assert recorded_scenario.system.share_at(
        recorded_scenario.system.registry.cluster(live_id).share
    ).booksClosed()


def test_retire__books_left_open__closes_them(record, recorded_scenario, live_id, issuer):
    recorded_scenario.system.registry.retire(live_id, sender=issuer)

    ((step, _),) = record.send(issuer, plans.retire, live_id).mined

    assert recorded_scenario.system.share_at(step.to).booksClosed()


def test_retire__no_such_cluster_or_share__is_refused(terminal, recorded_scenario, issuer):
    assert "has no share token yet" in terminal.refused(
        f"cluster retire {recorded_scenario.register_cluster()}", issuer
    )
    assert "cluster 9999 is not known" in terminal.refused("cluster retire 9999", issuer)


def test_related_party__added_and_ended__is_related_in_between(
    terminal, recorded_scenario, live_id, issuer, registrar, customer
):
    options = f"{live_id} --wallet {customer}"
    epoch = terminal.json(f"cluster related-party add {options}", issuer)["fromEpoch"]
    assert "has been a related party since" in terminal.refused(
        f"cluster related-party add {options}", issuer
    )

    terminal.ok(f"cluster related-party end {options}", registrar)

    assert recorded_scenario.system.related.isRelatedIn(live_id, customer, epoch)
    assert not recorded_scenario.system.related.isRelatedIn(live_id, customer, current_epoch() + 1)
