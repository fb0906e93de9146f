"""The state of `make up` of release 15b924b opens with today's code, says the same, and goes on.

It has three clusters: one with a vote, one with attested GPUs, and one in its offering.
"""

from decimal import Decimal

import pytest
from click.testing import CliRunner

from rackstream.cli.root import rackstream
from tests.compatibility.stored import AGENT, HOUR, Stored, address, get, until

FIRST_EPOCH = 499_537
LAST_STORED_BATCH = 8
HOLDER = "0xBcd4042DE499D14e55001CcbB24a551F3b954096"
USD = 10**6


@pytest.fixture(scope="module")
def stored(postgres, tmp_path_factory):
    """Chain, reporters, gateway and web pages on their stored data."""
    stored = Stored("15b924b", tmp_path_factory.mktemp("stored"), postgres.url)
    try:
        stored.start_chain()
        stored.confirm()
        stored.start_services()
        stored.start_web()
        yield stored
    finally:
        stored.close()


def test_up__on_the_released_folder__finds_the_run_to_continue(stored, tmp_path):
    run = stored.saved_run(tmp_path)
    assert run.cluster_id == 1
    assert run.second_cluster_id == 2
    assert run.first_epoch == FIRST_EPOCH


def test_reporters__on_their_released_databases__tell_the_same_attested_report(stored):
    """The expected values are those that the old release stored."""
    for url in stored.reporter_urls:
        report = get(f"{url}/v1/clusters/2/reports/{FIRST_EPOCH + 1}")
        assert report["state"] == "final"
        assert report["figures"]["energyWh"] == 1_283
        hour = get(f"{url}/v1/clusters/2/unproven/{FIRST_EPOCH + 1}")
        assert hour["isAttested"] is True
        assert hour["gpus"] == []


def test_gateway__on_its_released_database__proves_its_receipts(stored):
    """The receipt's id and charge come from the database that the old release wrote."""
    assert stored.proven_charge_usd6("c40e703271568f810a6ce8d4b093d3ef") == 1_440


def test_web__on_its_released_database__shows_vote_trades_offering_and_lease(stored):
    """The expected values are those that the old release stored."""
    web = f"{stored.web_url}/v1"
    (proposal,) = get(f"{web}/clusters/1/votes")["proposals"]
    assert proposal["id"][:10] == "0xa306128c"
    assert proposal["proposer"] == HOLDER
    trades = [trade for n in (1, 2) for trade in get(f"{web}/clusters/{n}/trades")["trades"]]
    assert {trade["buyer"] for trade in trades} == {address(15)}
    assert sum(int(trade["amountUsd6"]) for trade in trades) == 2_399_999_808
    assert int(get(f"{web}/offerings/3")["escrowUsd6"]) == 192_000 * USD
    assert int(get(f"{web}/leases/1")["paidUsd6"]) == 52_800_000


def test_statement__on_the_released_contracts__has_the_waterfalls_totals(stored):
    path = f"/portfolio/{HOLDER}/statement.json?from=2026-01-01&to=2027-12-31"

    statement = get(f"{stored.web_url}{path}")

    months = [row for row in statement["clusters"] if row["cluster"] == 1]
    received_usd6, *_ = stored.read(stored.address_of("Waterfall"), "state(uint32)", 1)
    assert sum(Decimal(row["revenue_usd"]) for row in months) * USD == received_usd6 > 0
    assert sum(row["final_hours"] for row in months) > 0


def test_services__on_their_released_data__report_the_next_hour(stored):
    stored.start_keeper()
    stored.start_agent(FIRST_EPOCH)
    # Half an hour after the cluster's fourth hour, all four must be reported.
    stored.move_to((FIRST_EPOCH + 4) * HOUR + HOUR // 2)

    def has_a_new_batch(url):
        agents = get(f"{url}/v1/clusters/1")["agents"]
        return any(
            agent["agent"] == address(AGENT) and agent["sequence"] > LAST_STORED_BATCH
            for agent in agents
        )

    until(lambda: all(map(has_a_new_batch, stored.reporter_urls)), "a batch after the stored ones")
    oracle = stored.address_of("MetricsOracle")
    until(lambda: stored.read(oracle, "nextEpoch(uint32)", 1) == [FIRST_EPOCH + 4], "a report")


def test_claim__of_released_income__is_paid(stored):
    stablecoin = stored.record["stablecoin"]
    (before,) = stored.read(stablecoin, "balanceOf(address)", HOLDER)
    place = ["--rpc-url", stored.chain_url, "--deployments", str(stored.deployments)]
    claim = ["income", "claim", "--cluster", "1", "--account", "TEST::10", "--yes", *place]
    result = CliRunner().invoke(rackstream, claim, catch_exceptions=False)
    assert result.exit_code == 0, result.output
    (claimed,) = stored.read(stored.share, "claimedUsd6(address)", HOLDER)
    assert claimed > 0
    assert stored.read(stablecoin, "balanceOf(address)", HOLDER) == [before + claimed]
