"""Deployment records on nodes that have dropped old transactions or blocks, and on explorers."""

import json
from pathlib import Path

import pytest

from rackstream.chain.client import HistoryMissing
from rackstream.chain.node import Node


def prune_transactions(monkeypatch, *, also_blocks):
    """Like geth without its index of transactions; with `also_blocks`, without old blocks."""
    post = Node._post

    async def forgetful(node, method, parameters):
        is_old_block = method == "eth_getBlockByNumber" and parameters[1]
        if method == "eth_getTransactionByHash" or (also_blocks and is_old_block):
            return {"jsonrpc": "2.0", "id": 1, "result": None}
        return await post(node, method, parameters)

    monkeypatch.setattr(Node, "_post", forgetful)


def test_verify__node_without_old_transactions__reads_the_recorded_blocks(record, monkeypatch):
    prune_transactions(monkeypatch, also_blocks=False)

    assert record.findings() == []


def test_verify__node_without_old_blocks__says_so_and_blames_no_record(record, monkeypatch):
    prune_transactions(monkeypatch, also_blocks=True)

    with pytest.raises(HistoryMissing, match="lacks the history of block"):
        record.verify()
    record.verify(sources=False)  # Does not raise: only the sources need old blocks.


def test_export_sources__deployment__has_a_folder_for_each_contract(record, terminal, tmp_path):
    document = terminal.json(f"platform export-sources --out {tmp_path}")

    names = [Path(folder).name.partition("-")[0] for folder in document["folders"]]
    assert sorted(names) == sorted([*record.contracts(), "AuctionFactory"])
    assert document["skipped"] == []
    request = json.loads((Path(document["folders"][0]) / "sourcify.json").read_text())
    assert request["contractIdentifier"].endswith(":Authority")
