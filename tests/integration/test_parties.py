"""Who is behind a cluster: the officers' own words, and the operator's record."""

import asyncio
from dataclasses import replace

import pytest

from rackstream.chain import roles
from rackstream.domain.signing.announcements import Announcement
from rackstream.domain.signing.signatures import Signer
from tests.support.contracts.scenario import SHARE, USD
from tests.support.deployments.fixtures import record, records, terminal  # noqa: F401
from tests.support.features.owners import days_later, deployment, financed_cluster, get  # noqa: F401
from tests.support.website.pages import text_of, visiting

# ruff: noqa: F811


@pytest.fixture(autouse=True)
def _own_data_folder(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(tmp_path))


def test_introduce__markup_and_a_namesake__stay_text_and_are_pointed_out(
    financed_cluster, terminal, get, operator, trustee, holder
):
    """Operator and trustee choose names with HTML and terminal markup. A mere holder cannot
    introduce itself."""
    terminal.ok("cluster introduce 1 --name <i>Acme --website https://acme.example", operator)
    terminal.ok("cluster introduce 1 --name [/i]ACME", trustee)

    page, offering, rest = get("/cluster/1", "/cluster/1/offering", "/v1/clusters/1/parties")

    assert "&lt;i&gt;Acme" in page.text
    assert 'href="https://acme.example"' in offering.text
    assert f"{trustee.address} uses this name too" in text_of(page.text)
    assert "[/i]ACME" in terminal.ok("cluster parties 1")
    assert terminal.json("cluster parties 1")["parties"] == rest.json()["parties"]
    assert "has no role" in terminal.run("cluster introduce 1 --name Acme", holder).stderr


def test_post__of_a_stranger_or_altered__is_refused(
    financed_cluster, recorded_scenario, deployment, issuer, holder
):
    def signed(account):
        unsigned = Announcement(
            "party", account.address, cluster_id=1, url="", number=1, name="Acme"
        )
        digest = unsigned.message(
            deployment.chain_id, recorded_scenario.system.oracle.address
        ).digest
        return replace(unsigned, signature=Signer.from_hex(account.private_key).sign(digest))

    async def publish(*entries):
        async with visiting(deployment) as site:
            for entry in entries:
                await site.post("/platform.json", json=entry.to_json())
            return (await site.get("/platform.json")).json()["services"]

    good = signed(issuer)
    of_a_stranger = signed(holder)  # holds no office in the cluster
    altered = replace(good, name="Other"), replace(good, contact="other@example.com")

    listed = asyncio.run(publish(of_a_stranger, *altered, good))

    assert listed == [good.to_json()]


def test_record__own_money_default_and_a_successor__each_stays_with_its_operator(
    financed_cluster,
    recorded_scenario,
    terminal,
    operator,
    issuer,
    holder,
    customer,
    other_issuer,
    relayer,
):
    system = recorded_scenario.system

    def record_in(cluster_id):
        parties = terminal.json(f"cluster parties {cluster_id}")["parties"]
        return next(party["record"] for party in parties if party["office"] == "operator")

    # The operator runs two clusters. A customer pays into the first, and the operator into both.
    financed_cluster.earn(customer, 20_000 * USD)
    financed_cluster.earn(operator, 700 * USD)
    recorded_scenario.live_cluster([holder], [100 * SHARE])
    recorded_scenario.give_usd(operator, 1_000 * USD)
    terminal.ok("income pay 2 --dollars 1000", operator)
    system.waterfall.distribute(2, sender=customer)

    # Cluster 1 defaults on its loan, and cluster 2 gets a new operator.
    days_later(200)
    office = roles.over(roles.OPERATOR, 2)
    system.authority.revokeRole(office, operator, sender=issuer)
    system.authority.grantRole(office, other_issuer, 0, sender=issuer)

    record = record_in(1)
    assigned = sum(system.waterfall.state(number).holdersAssigned for number in (1, 2))
    assert record["clusters"] == 2
    assert record["defaults"] == 1
    assert record["dismissals"] == 1
    assert int(record["holdersUsd6"]) == assigned > 0
    assert int(record["customersUsd6"]) == 20_000 * USD
    assert int(record["reportedUsd6"]) == (700 + 1_000) * USD  # the operator's own payments
    assert record["availableGpuSeconds"] == system.oracle.reading(1).availableGpuSeconds > 0

    # The successor inherits nothing but the cluster.
    assert {name for name, figure in record_in(2).items() if int(figure)} == {"clusters"}

    # The default stays on the record after the loan is repaid.
    recorded_scenario.give_usd(relayer, 500_000 * USD)
    terminal.ok("auction enforce 1 --amount 300000", relayer)
    terminal.ok("loan repay 1 --amount 200000", relayer)
    assert not financed_cluster.facility.isInDefault()
    assert record_in(1)["defaults"] == 1
