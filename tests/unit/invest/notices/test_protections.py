"""What protects an investor, on every surface, and the notices about a cluster's operation."""

import pytest

from rackstream.chain import roles
from rackstream.domain.attestation.promise import Level
from rackstream.domain.revenue.ledger.ledger import Ledger
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.invest.notices import messages, protections
from rackstream.own.clusters.reader.assurance import Assurance
from tests.support.contracts.scenario import SHARE, USD
from tests.support.features.owners import deployment, financed_cluster, get  # noqa: F401
from tests.support.website.server import EXAMPLES, shape_of

# ruff: noqa: F811


def _standings(response):
    listed = response.json()["protections"]
    return {protection["topic"]: protection["standing"] for protection in listed}


def test_protections__cluster_without_an_offering__warn_everywhere(
    financed_cluster, recorded_scenario, terminal, get, holder, other_holder
):
    """Cluster 1 had an offering and has a loan. Cluster 2 has neither, and its 100 shares own
    hardware of $300,000."""
    recorded_scenario.live_cluster([holder], [100 * SHARE])
    offered, unoffered, for_lenders, page = get(
        "/v1/clusters/1/protections",
        "/v1/clusters/2/protections",
        "/v1/clusters/1/protections?party=lenders",
        "/",
    )
    shared = {"gpus": "caution", "income": "caution"}
    assert shape_of(unoffered.json()) == shape_of(EXAMPLES["/v1/clusters/{id}/protections"])

    # The offering gives holders their rights, but the loan is paid before them.
    assert _standings(offered) == shared | {
        "rights": "protected",
        "rank": "caution",
        "exit": "protected",
    }

    # Without an offering the issuer decides alone, but no loan is paid first.
    assert _standings(unoffered) == shared | {
        "rights": "warning",
        "rank": "protected",
        "exit": "caution",
    }
    assert _standings(for_lenders) == shared | {
        "rights": "protected",
        "rank": "protected",
        "exit": "caution",
    }
    assert terminal.json("cluster view 2")["protections"] == unoffered.json()["protections"]
    assert page.text.count("The issuer decides alone") == 1

    # A trade warns the buyer, and not the seller.
    sale = terminal.run("trade sell 2 --shares 50 --price 10", holder)
    assert "decides alone" not in sale.stderr
    recorded_scenario.give_usd(other_holder, 500 * USD)
    asked = terminal.run("trade buy 2 --dollars 500 --dry-run", other_holder).stderr
    summary = asked.split("\n\n")[-1].splitlines()
    assert summary[:4] == [
        "Buy shares of cluster 2: $500.00",
        "  You get: 50 shares at $10.00",
        "  Book value per share: $3,000.00 (income not known yet)",
        "  Protected: No loan is paid first",
    ]
    assert summary[4].startswith("  Warning: Cluster 2: The issuer decides alone.")
    assert "admin can replace it, and freeze your shares" in summary[4]


@pytest.mark.parametrize(
    ("assurance", "standing"),
    [
        (Assurance(Level.ATTESTED), "protected"),
        (Assurance(Level.ATTESTED, is_simulated=True), "caution"),
        (Assurance(Level.ATTESTED, ends_at=1_900_000_000), "caution"),
        (Assurance(Level.PROMISED), "caution"),
    ],
)
def test_assess_gpus__only_real_lasting_proof__passes(assurance, standing):
    assert protections.assess_gpus(assurance).standing == standing


def hours_since_1970(available_per_mille):
    return {
        epoch: ClusterFigures(1, 0, 1_000, available, 0, 0)
        for epoch, available in enumerate(available_per_mille)
    }


def test_warn_lost_work__newest_hours_are_down__says_since_when_until_they_recover():
    down_for_two_hours = hours_since_1970(available_per_mille=[0, 1_000, 112, 0])
    recovered = hours_since_1970(available_per_mille=[0, 0, 500])
    ledger = Ledger(life=range(4), measured={}, payments=[], usual_usd6=0)

    (notice,) = messages.warn_lost_work(1, ledger, down_for_two_hours)

    assert "available 5.6 % of the measured time since 1970-01-01 02:00 UTC" in notice.text
    assert not list(messages.warn_lost_work(1, ledger, recovered))


def test_notices__operator_is_dismissed__say_so(
    financed_cluster, recorded_scenario, terminal, operator, issuer
):
    assert "Operator dismissed" not in terminal.ok("cluster view 1")

    authority = recorded_scenario.system.authority
    data = authority.revokeRole.encode_input(roles.over(roles.OPERATOR, 1), operator)
    financed_cluster.consent(authority, data)
    financed_cluster.raised.vehicle.act(authority, data, sender=issuer)

    assert "Cluster 1: Operator dismissed" in terminal.ok("cluster view 1")
