"""A transaction is found by its nonce, also on a node that keeps little state."""

import pytest

from rackstream.domain.types import LOCAL_CHAIN_ID

KEPT_STATES = 16


@pytest.fixture
def sender(node):
    """An account that used its nonces 0, 1 and 2 in the blocks 3, 6 and 9."""
    node.kill()
    node.start(LOCAL_CHAIN_ID, 1, "--prune-history", str(KEPT_STATES), "--no-mining")
    (account,) = node.rpc("eth_accounts")
    for _ in range(3):
        node.rpc("anvil_mine", 2)
        node.rpc("eth_sendTransaction", {"from": account, "to": account})
        node.rpc("evm_mine")
    return account


async def block_of(client, sender, nonce, blocks, **options):
    found = await client.find_transaction(sender, nonce, blocks, **options)
    return found and int(found["blockNumber"], 16)


async def test_find_transaction__node_has_the_state__finds_only_those_in_the_blocks(client, sender):
    """The sender used its nonces 0, 1 and 2 in the blocks 3, 6 and 9."""
    found = [await block_of(client, sender, nonce, range(10)) for nonce in range(4)]

    assert found == [3, 6, 9, None]
    assert await block_of(client, sender, nonce=1, blocks=range(6, 7)) == 6
    assert await block_of(client, sender, nonce=1, blocks=range(6)) is None
    assert await block_of(client, sender, nonce=1, blocks=range(7, 10)) is None
    assert await block_of(client, sender, nonce=1, blocks=range(6, 6)) is None


@pytest.mark.parametrize("blocks", [range(1, 10), range(1, 50)], ids=["all old", "up to the head"])
async def test_find_transaction__state_is_pruned__reads_the_first_blocks(
    node, client, sender, blocks
):
    """The sender used nonce 1 in block 6."""
    node.rpc("anvil_mine", 40)

    assert await block_of(client, sender, nonce=1, blocks=blocks, max_read_blocks=6) == 6
    assert await block_of(client, sender, nonce=1, blocks=blocks, max_read_blocks=5) is None
