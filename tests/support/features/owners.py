"""A live cluster with a governor, a loan and a spare facility, for tests of votes and auctions."""

import asyncio
import re

import pytest
from ape import chain

from rackstream.chain.client import ChainClient
from rackstream.chain.deployments import load
from tests.support.contracts.borrowing import offer_and_borrow
from tests.support.contracts.oracle import ReporterGroup, let_name_reporters, reporter_keys
from tests.support.contracts.raising import DAY
from tests.support.features.keeper import send_tasks, task_context
from tests.support.website.pages import visiting


@pytest.fixture(scope="module")
def financed_cluster(
    recorded_scenario,
    admin,
    issuer,
    transfer_agent,
    oracle_admin,
    keeper,
    holder,
    other_holder,
    newcomer,
    relayer,
):
    """Cluster 1 owes $100,000 to `relayer`, who is the agent too. `holder` has 1,000 shares,
    `other_holder` 10, and the sponsor `issuer` 490."""
    found = offer_and_borrow(
        recorded_scenario, issuer, newcomer, transfer_agent, relayer, has_spare=True
    )
    let_name_reporters(recorded_scenario.system, oracle_admin, admin)
    keys = tuple(reporter_keys(4))
    recorded_scenario.system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    recorded_scenario.attest(holder, other_holder, issuer)
    found.sell([holder, other_holder, issuer], [1_000, 10, 490])
    found.accept(ReporterGroup(recorded_scenario.system.oracle, keys, keeper))
    found.lend()
    return found


@pytest.fixture
def deployment(record):
    return load(record.directory, record.chain_id)


@pytest.fixture
def run_keeper(deployment, keeper):
    """Runs a finder once and sends its tasks. Returns their kinds, and its warnings. `meanwhile`
    happens after the search. `run_keeper.metric` reads a gauge of cluster 1 from the last run."""

    async def run(kind, meanwhile):
        client = ChainClient(chain.provider.http_uri, chain_id=int(chain.chain_id))
        try:
            finder = kind(task_context(client, deployment, keeper))
            registries.append(finder.context.metrics)
            await finder.poll()
            meanwhile()
            return send_tasks(await finder.due(), keeper), " ".join(finder.warnings)
        finally:
            await client.close()

    def once(kind, meanwhile=lambda: None):
        return asyncio.run(run(kind, meanwhile))

    registries = []
    once.metric = lambda name: registries[-1].get_sample_value(
        f"rackstream_keeper_{name}", {"cluster": "1"}
    )
    return once


@pytest.fixture
def get(deployment):
    """Returns the web application's answers for these paths."""

    async def run(paths):
        async with visiting(deployment) as http:
            return [(await http.get(path)).raise_for_status() for path in paths]

    return lambda *paths: asyncio.run(run(paths))


def days_later(days):
    chain.mine(timestamp=int(chain.pending_timestamp) + days * DAY + 1)


def call_last(terminal, cluster_id=1):
    """Make the last call of a forced sale, and wait until it can close."""
    assert "The last call is made" in terminal.ok(f"auction close {cluster_id}")
    days_later(1)


def proposal_in(text):
    return re.search(r"Proposal (0x\w+) is made", text)[1]
