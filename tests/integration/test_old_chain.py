"""Readers on a year-old chain get the same results from an ordinary node as from an archive node.

Each starts with an empty cache, and its scan outlasts the node's state. `make verify KIND=age`
adds the other reading commands and REST routes.
"""

import sqlite3
from contextlib import closing

import pytest

from rackstream.chain.abi import contract_abi
from tests.support.chain.old_node import SCAN_BLOCKS, OldNode
from tests.support.cli.reading_commands import all_reading_commands
from tests.support.features.year_old import STATEMENT, Reader, year_old_platform
from tests.support.search import DEEP

# Each command, and a text that its result must contain.
MAIN_COMMANDS = {
    STATEMENT: "sale",
    "cluster history 1 --json": "profitUsd6",
    "cluster outlook 1 --rent 2.6 --utilisation 70% --json": "'cases': [{{",
    "cluster sales 1 --days 90 --json": "llama",
    "share holders 1 --json": "{buyer}",
    "portfolio view {holder} --json": "FIN",
}
MAIN_ROUTES = [
    "/portfolio/{holder}/statement.json?from={first_day}&to={last_day}",
    "/v1/clusters/1/history",
    "/v1/clusters/1/outlook",
    "/v1/clusters/1/sales?days=90",
    "/v1/clusters/1/holders",
    "/v1/portfolio/{holder}/positions",
]


def all_routes(client):
    for path, methods in client.get("/openapi.json").json()["paths"].items():
        if "get" in methods and not path.endswith("/events"):
            query = "?dollars=100" if path.endswith("/purchase-plan") else ""
            yield path.format(id=1, clusterId=1, address="{holder}") + query


def edit_cache(reader, statement, *values):
    (path,) = reader.folder.rglob("events-*.sqlite")
    with closing(sqlite3.connect(path)) as cache, cache:
        assert cache.execute(statement, values).rowcount


COMMANDS = {f"{line} --json": "" for line in all_reading_commands() if DEEP} | MAIN_COMMANDS


@pytest.fixture(scope="module")
def platform(tmp_path_factory):
    with year_old_platform(tmp_path_factory.mktemp("record")) as platform:
        yield platform


@pytest.fixture
def node(platform):
    with closing(OldNode(platform.anvil_url)) as node:
        node.head -= SCAN_BLOCKS
        yield node


@pytest.fixture
def reader(platform, node, tmp_path):
    return Reader(platform, node, tmp_path / "ordinary")


@pytest.fixture
def archive_reader(platform, node, tmp_path):
    return Reader(platform, node, tmp_path / "archive")


@pytest.mark.parametrize("line", COMMANDS)
def test_command__ordinary_node__scans_once_and_equals_an_archive_node(
    platform, node, reader, archive_reader, line
):
    result = reader.json(line)

    assert node.scanned_blocks <= node.end
    assert COMMANDS[line].format(**platform.names) in str(result)
    node.is_archive = True
    assert result == archive_reader.json(line)


def test_routes__ordinary_node__scan_once_and_equal_an_archive_node(
    platform, node, reader, archive_reader, postgres
):
    def read_all(machine, database):
        with machine.website(postgres.migrated_url(database)) as client:
            paths = [*MAIN_ROUTES, *(all_routes(client) if DEEP else ())]
            answers = {path: client.get(path.format(**platform.names)) for path in paths}
        refused = {path for path, answer in answers.items() if not answer.is_success}
        # The holder has not borrowed against its shares.
        assert refused <= {"/v1/clusters/1/share-loans/{holder}"}
        return {path: answers[path].json() for path in answers.keys() - refused}

    results = read_all(reader, "ordinarynode")

    assert node.scanned_blocks <= node.end
    node.is_archive = True
    assert results == read_all(archive_reader, "archivenode")


@pytest.mark.parametrize("line", [STATEMENT, "portfolio view {holder} --json"])
def test_command__cache_lacks_a_new_cluster__starts_again_after_one_scan(
    platform, node, reader, line
):
    expected = reader.json(line)
    edit_cache(reader, "DELETE FROM spans WHERE address = ?", platform.names["share"])
    # The cache was last used at this earlier head.
    node.head -= SCAN_BLOCKS
    older = node.answer("eth_getBlockByNumber", [hex(node.head - SCAN_BLOCKS), False])["result"]
    tip = int(older["number"], 16), bytes.fromhex(older["hash"][2:])
    edit_cache(reader, "UPDATE tip SET block = ?, hash = ?", *tip)
    node.scanned_blocks = 0

    assert reader.json(line) == expected
    assert 0 < node.scanned_blocks <= node.end


def test_statement__cache_lacks_a_claim__asks_the_node_again(reader):
    expected = reader.json(STATEMENT)
    claimed = contract_abi("ClusterShare").events["IncomeClaimed"].topic
    edit_cache(reader, "DELETE FROM logs WHERE topic = ?", claimed)

    assert reader.json(STATEMENT) == expected


def test_audit__ordinary_node__ignores_the_shared_cache_and_scans_once(node, reader):
    reader.json("share holders 1 --json")
    node.head -= SCAN_BLOCKS
    node.scanned_blocks = 0

    findings = reader.json("audit --json")["findings"]

    assert node.scanned_blocks == pytest.approx(node.end, rel=0.01)
    node.is_archive = True
    complete = reader.json("audit --json")["findings"]
    not_made = [finding for finding in findings if "archive node" in str(finding.get("remedy"))]
    assert all(finding["subject"].endswith("what was due to lenders") for finding in not_made)
    assert [finding for finding in findings if finding not in not_made] == complete
