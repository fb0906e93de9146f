"""Leases in a cluster's outlook and payers."""

from rackstream.sell.leases import plans
from tests.support.contracts.scenario import USD


def test_view__leases_ahead__are_under_contract_unless_the_lessee_is_related(
    record, income_cluster, terminal, posted, lease, issuer
):
    """The customer has leased two GPUs for 100 hours at $2.20. The issuer's lease is ignored."""
    income_cluster.scenario.give_usd(issuer, 1_000 * USD)
    record.send(issuer, plans.plan_rental, posted.short_id, gpus=1, hours=200)

    payers = terminal.json("cluster view 1")["payers"]

    assert payers["contractedUsd6"] == str(2 * 100 * 2_200_000)
    assert payers["contractedUntil"] == lease.until_epoch * 3_600
