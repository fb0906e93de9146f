"""The lease price index as the yardstick of the income check."""

from dataclasses import replace

from rackstream.features.leases import plans
from tests.support.contracts.scenario import USD


def test_yardstick__one_operators_leases__is_their_index_only_for_other_operators(
    income_cluster, record, terminal, posted, holder, other_holder, other_issuer, newcomer
):
    """Five leases by three lessees make an index. `sibling` has the same operator as cluster 1."""
    scenario = income_cluster.scenario
    for lessee, hours in ((holder, 50), (holder, 60), (other_holder, 50), (other_holder, 60)):
        scenario.give_usd(lessee, 200 * USD)
        record.send(lessee, plans.plan_rental, posted.short_id, 1, hours)
    sibling = scenario.register_cluster(other_issuer)
    stranger = replace(scenario, operator=newcomer).register_cluster(other_issuer)

    yardsticks = [
        terminal.json(f"cluster view {number}")["payers"]["incomeCheck"]["yardstick"]
        for number in (1, sibling, stranger)
    ]

    assert yardsticks == [None, None, "index"]
