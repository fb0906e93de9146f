"""The lease price index as the yardstick of the income check."""

from dataclasses import replace

from rackstream.sell.leases import plans
from tests.support.contracts.scenario import USD, travel_to_epoch


def test_yardstick__one_operators_leases__is_their_index_only_for_other_operators(
    income_cluster, record, terminal, posted, lease, holder, other_holder, other_issuer, newcomer
):
    """With the customer's lease, cluster 1 has five leases by three lessees: enough for an
    index."""
    scenario = income_cluster.scenario
    for lessee, hours in ((holder, 50), (holder, 60), (other_holder, 50), (other_holder, 60)):
        scenario.give_usd(lessee, 200 * USD)
        record.send(lessee, plans.plan_rental, posted.short_id, gpus=1, hours=hours)
    of_same_operator = scenario.register_cluster(other_issuer)
    of_other_operator = replace(scenario, operator=newcomer).register_cluster(other_issuer)

    def yardstick(cluster_id):
        return terminal.json(f"cluster view {cluster_id}")["payers"]["incomeCheck"]["yardstick"]

    assert yardstick(of_other_operator) is None, "hours that can still be cancelled do not count"
    travel_to_epoch(lease.from_epoch + 24)
    assert yardstick(1) is None
    assert yardstick(of_same_operator) is None
    assert yardstick(of_other_operator) == "index"
