"""The level of a cluster, as commands and REST show it."""

from dataclasses import replace

from rackstream.chain.platform import Platform
from rackstream.own.clusters.reader.assurance import read_assurance
from tests.support.chain.ape_chain import query_chain
from tests.support.contracts.oracle import Figures
from tests.support.contracts.scenario import default_spec, text32, travel_to_epoch

ATTESTED = "B200+GB100"


def test_view__ordinary_cluster__is_declared(income_cluster, terminal):
    assert "declared" in terminal.ok("cluster list")
    assert terminal.json(f"cluster view {income_cluster.cluster_id}")["assurance"] == {
        "level": "declared",
        "meaning": "The operator’s agents report these GPUs. Nothing proves that they exist.",
        "isSimulated": False,
        "endsAt": None,
    }


def test_read_assurance__promise_kept_then_dropped__follows_reports_and_warns(
    record, income_cluster, holder, issuer
):
    """Attestation needs version 4 of the rules. `switch_overs` gives each version's first epoch."""
    registry = record.system().registry
    cluster_id, _ = income_cluster.scenario.live_cluster(
        [holder], [10**6], gpuModel=text32(ATTESTED)
    )
    first = int(registry.epochRange(cluster_id).firstEpoch)

    def read(**changes):
        deployment = replace(record.deployment, **{"switch_overs": {4: 1}, **changes})

        async def at_the_newest(client):
            block = await client.block()
            return await read_assurance(Platform(client, deployment), cluster_id, ATTESTED, block)

        return query_chain(record.chain_id, at_the_newest)

    assert read().label == "attestation promised (simulated)"

    # A report under version 4 keeps the promise. Only on a public chain is it not simulated.
    travel_to_epoch(first + 1)
    income_cluster.group.post(
        income_cluster.group.report(
            first,
            Figures(cluster_id, energy_wh=0, contracted=3_600, available=0, busy=0, billable=0),
        )
    )
    assert read().label == "attested (simulated)"
    assert read(chain_id=8_453).label == "attested"  # Base, a public chain.
    # If version 4 starts only after the reported hour, the report proves nothing.
    assert read(switch_overs={4: first + 1}).level == "promised"

    # A scheduled specification without attestation ends the promise.
    registry.scheduleSpec(cluster_id, first + 200, default_spec(), sender=issuer)
    assert read().ends_at == (first + 200) * 3_600
    assert str(read()).endswith("on, the chips no longer have to sign.")
