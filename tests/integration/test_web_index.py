"""The web pages with an index: a real process that is killed and started again."""

import time
from dataclasses import replace

import httpx
import psycopg
import pytest
from ape import chain
from ape.api import AccountAPI

from rackstream.base.store.database import migrate
from tests.support.contracts.scenario import USD, Scenario
from tests.support.servers.database import url
from tests.support.website.server import Market, open_market, serving

__all__ = ["url"]


@pytest.fixture(scope="module")
def market(
    scenario: Scenario,
    oracle_admin: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    customer: AccountAPI,
    relayer: AccountAPI,
) -> Market:
    market = open_market(scenario, oracle_admin, (holder, other_holder), customer, relayer)
    # The process reads old events only from a node that has this contract's first one.
    oracle = market.deployment.contracts["MetricsOracle"]
    wanted = {"address": oracle.address, "fromBlock": "0x0"}
    first = chain.provider.make_request("eth_getLogs", [wanted])[0]
    records = {"MetricsOracle": replace(oracle, block=int(first["blockNumber"], 16))}
    contracts = {**market.deployment.contracts, **records}
    return replace(market, deployment=replace(market.deployment, contracts=contracts))


def _wait_for_query(query: str, expected: int, database: psycopg.Connection) -> None:
    """Wait until a query returns this number."""
    deadline = time.monotonic() + 60
    while database.execute(query).fetchone() != (expected,):
        assert time.monotonic() < deadline, query
        time.sleep(0.01)


def test_pages__index_killed_while_it_catches_up__show_the_whole_history_after_a_restart(
    market, url, tmp_path, holder, other_holder, customer
):
    """The holder has 75% of the shares, and the other holder the rest."""
    claim = market.share.claim(sender=holder)
    market.pay(customer, 500 * USD)
    head = chain.blocks.head.number
    migrate(url)
    plain = url.replace("+psycopg", "")
    last_indexed_block = "select coalesce(max(number), -1) from chain_blocks"
    contracts_behind = "select count(*)::int from chain_contracts where next_block is not null"
    with psycopg.connect(plain, autocommit=True) as database:
        with psycopg.connect(plain) as lock:
            lock.execute("lock table income_splits")
            with serving(market.deployment, tmp_path, DATABASE_URL=url) as server:
                # The first transaction has copied the events and waits to write the rest.
                _wait_for_query(
                    "select count(*)::int from pg_locks where not granted",
                    expected=1,
                    database=database,
                )
                server.kill()
        # Nothing was committed, so the second server starts from the beginning.
        _wait_for_query(last_indexed_block, expected=-1, database=database)
        with serving(market.deployment, tmp_path, DATABASE_URL=url) as server:
            _wait_for_query(last_indexed_block, head, database)
            # The share became known with the position; its events are read afterwards.
            _wait_for_query(contracts_behind, expected=0, database=database)
            ready = httpx.get(f"{server.url}/readyz").json()
            cluster, holders, portfolio, payments = (
                httpx.get(f"{server.url}{path}").text
                for path in (
                    "/cluster/1",
                    "/cluster/1/holders",
                    f"/portfolio/{holder.address}",
                    f"/portfolio/{holder.address}/payments",
                )
            )
            metrics = httpx.get(f"{server.url}/metrics").text
            bad_cursor_statuses = [
                httpx.get(f"{server.url}/cluster/1/holders?after={place}").status_code
                for place in ("1-2", f"99999999-1-0x{'00' * 20}")
            ]

    assert ready["index"] == {"block": head, "behindBlocks": 0, "differentAccounts": 0}
    assert "Metrics by hour" in cluster
    assert holders.index(holder.address) < holders.index(other_holder.address)
    assert "2 addresses have shares" in holders
    assert "75.00%" in holders
    for page in (cluster, holders, portfolio, payments):
        assert f"Holders, payments and income by day are from block {head}." in page
    assert "What your shares earned, by day" in portfolio
    assert claim.txn_hash in portfolio
    assert f"rackstream_index_block {float(head)}" in metrics
    assert bad_cursor_statuses == [404, 404]
