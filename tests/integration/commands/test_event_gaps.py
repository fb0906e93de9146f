"""A holder has sold shares, and the node omits that block. The chain is treated as a public one."""

import sqlite3
from contextlib import closing
from types import SimpleNamespace

import pytest
from ape import chain

from rackstream.chain import deployments, log_reader, providers
from rackstream.chain.contracts import totals
from rackstream.chain.record.journal import Entry, TransactionJournal
from rackstream.chain.scanning import event_cache
from rackstream.domain.types import LOCAL_CHAIN_ID
from tests.support.cli.terminal import Terminal
from tests.support.features.marketplace import open_marketplace

OLD_BLOCKS = 400
"""After so many blocks, an event is cached."""


@pytest.fixture(scope="module")
def sale(request, scenario):
    marketplace = open_marketplace(request, scenario)
    terminal = Terminal(marketplace.folder)
    offer, _ = marketplace.post(marketplace.holder)
    terminal.ok(f"trade take {offer} --shares 100", marketplace.newcomer)
    block = chain.blocks.height
    for _ in range(OLD_BLOCKS // 20):
        chain.provider.make_request("anvil_mine", [hex(20), hex(2)])
    view = f"portfolio view {marketplace.holder.address}"
    total = terminal.json(view)["total"]
    return SimpleNamespace(terminal=terminal, block=block, view=view, total=total)


@pytest.fixture
def node(sale, monkeypatch, tmp_path):
    """Omits the sale's block from the next `omissions` answers. `asked` counts those answers."""
    for variable in ("XDG_CACHE_HOME", "XDG_DATA_HOME"):
        monkeypatch.setenv(variable, str(tmp_path))
    monkeypatch.setattr(providers, "LOCAL_CHAIN_ID", None)
    # The short chain is then handled like a long one.
    monkeypatch.setattr(event_cache, "WINDOW_BLOCKS", 100)
    monkeypatch.setattr(event_cache, "_SEARCH_BLOCKS", 100)
    monkeypatch.setattr(totals, "_RETRY_SECONDS", (0, 0))
    node = SimpleNamespace(omissions=0, asked=0)
    request = log_reader.LogReader._request

    async def answer(reader, wanted, first, last):
        logs = await request(reader, wanted, first, last)
        if first <= sale.block <= last:
            node.asked += 1
            if node.asked <= node.omissions:
                return [log for log in logs if log.block_number != sale.block]
        return logs

    monkeypatch.setattr(log_reader.LogReader, "_request", answer)
    return node


def deployment_of(sale):
    return deployments.load(sale.terminal.records, LOCAL_CHAIN_ID)


def test_view__the_first_scan_lacks_a_sale__starts_again_and_shows_it(sale, node):
    node.omissions = 1

    assert sale.terminal.json(sale.view)["total"] == sale.total


def test_view__the_node_has_recovered_since_an_error__shows_the_sale(sale, node):
    node.omissions = 1_000
    assert "the node leaves events out" in sale.terminal.refused(sale.view)
    node.omissions = 0

    assert sale.terminal.json(sale.view)["total"] == sale.total


def test_view__the_node_stays_faulty__is_refused_without_a_scan_until_the_next_day(sale, node):
    node.omissions = 1_000
    for _ in range(2):
        sale.terminal.refused(sale.view)
    asked = node.asked

    error = sale.terminal.refused(sale.view)

    assert "the node leaves events out" in error
    assert "has left out events repeatedly" in error
    assert node.asked == asked
    node.omissions = 0
    with closing(sqlite3.connect(event_cache.path_of(deployment_of(sale)))) as cache, cache:
        cache.execute("UPDATE rescans SET at = at - 86400")
    assert sale.terminal.json(sale.view)["total"] == sale.total


def test_deploy__the_journal_is_of_a_chain_that_is_gone__refuses_before_it_sends(
    sale, node, accounts
):
    """The journal has a transaction three nonces ahead."""
    deployment = deployment_of(sale)
    deployer = accounts[0]
    TransactionJournal.of(deployment, print).add(
        deployer.address, Entry(deployer.nonce + 3, bytes(32))
    )
    chain.provider.make_request("anvil_setCode", [deployment.origin.address, "0x"])

    assert "MetricsOracle" in sale.terminal.refused("platform deploy --yes")
