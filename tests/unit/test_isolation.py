"""What a test can read from the chain does not depend on the files that ran before it."""

from ape import chain

from tests.support.chain.isolation import own_branch
from tests.support.chain.lean_ape import PAST_STATES


def test_own_branch__blocks_like_an_earlier_files__keep_their_states(holder):
    """Anvil keeps states by block hash. The first branch's expire while the third is mined."""

    def mine(blocks):
        chain.provider.make_request("anvil_setNextBlockBaseFeePerGas", ["0x0"])
        chain.provider.make_request("anvil_mine", [hex(blocks)])

    with own_branch("first"):
        mine(20)
    with own_branch("second"):
        chain.pending_timestamp += 3_600
        # With the first branch's 20 blocks, this leaves room for only part of the third's 20.
        mine(PAST_STATES - 30)
    with own_branch("third"):
        first = chain.blocks.height
        mine(20)

        nonces = [chain.provider.get_nonce(holder.address, hex(first + age)) for age in range(20)]

    assert nonces == [holder.nonce] * 20


def test_own_branch__earlier_file_changed_the_clock__has_one_block_per_second_again(holder):
    """A snapshot does not restore Anvil's settings."""
    with own_branch("first"):
        chain.provider.make_request("anvil_setBlockTimestampInterval", [60])
    with own_branch("second"):
        before = chain.blocks.head.timestamp
        chain.mine()

        assert chain.blocks.head.timestamp == before + 1
