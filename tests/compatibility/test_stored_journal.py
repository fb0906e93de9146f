"""A journal of transactions, as release 0440f55 wrote it into the cache folder.

That release ran `dev mint` and `payment deposit 7` on the founder's chain. `transactions.json` has
the signed transactions, of which the last is the deposit.
"""

import json
import shutil

import pytest
from click.testing import CliRunner

from rackstream.chain.client import ChainClient
from rackstream.cli.root import rackstream
from tests.compatibility.stored import unpack
from tests.compatibility.test_machine_folders import stored_node


@pytest.fixture
def node(tmp_path, monkeypatch):
    for name in ("3eec50b-founder", "0440f55-journal"):
        unpack(name, tmp_path)
    for name in ("cache", "config", "data"):
        monkeypatch.setenv(f"XDG_{name.upper()}_HOME", str(tmp_path / name))
    node = stored_node(tmp_path)
    yield node
    node.kill()


@pytest.fixture
def mine_old_deposit(node, tmp_path):
    *earlier, deposit = json.loads((tmp_path / "transactions.json").read_text())
    for raw in earlier:
        node.rpc("eth_sendRawTransactionSync", raw)
    return lambda: node.rpc("eth_sendRawTransactionSync", deposit)


def deposit_again():
    return CliRunner().invoke(rackstream, "payment deposit 7 --yes", catch_exceptions=False).output


def test_deposit__mined_and_its_event_omitted__is_not_repeated(
    mine_old_deposit, tmp_path, monkeypatch
):
    """An old release signed a deposit of $7, and left its journal in the cache folder."""
    block = int(mine_old_deposit()["blockNumber"], 16)
    read_logs = ChainClient.read_logs

    async def omit_the_deposit(*arguments, **options):
        logs, count = await read_logs(*arguments, **options)
        return [log for log in logs if log.block_number != block], count

    monkeypatch.setattr(ChainClient, "read_logs", omit_the_deposit)

    assert "You have already deposited $7.00" in deposit_again()
    # The journal is now in the data folder, so it survives the loss of the cache.
    shutil.rmtree(tmp_path / "cache")
    assert "You have already deposited $7.00" in deposit_again()
    # Without any journal, the deposit is sent again.
    shutil.rmtree(tmp_path / "data/rackstream/journal")
    assert "Transaction 0x" in deposit_again()


def test_deposit__hidden_until_the_repeat_is_planned__is_not_repeated(
    mine_old_deposit, monkeypatch
):
    """An old release's deposit is mined after the repeat is planned, just before it is sent."""
    monkeypatch.setattr("rackstream.kit.cli.run.Run._do_first", lambda _: mine_old_deposit())

    assert "has sent another transaction meanwhile" in deposit_again()
