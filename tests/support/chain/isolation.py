"""Restores the chain of ape's provider, and gives it a clock of its own.

Ape's own isolation silently skips a restore that it cannot assign when fixtures of several scopes,
other nodes and the tests' own snapshots are combined. Here, a state that cannot be restored is an
error.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

from ape import chain
from eth_utils import keccak

# A Tuesday, at no boundary of a minute, an epoch or a stream.
FIRST_SECOND: Final = 1_893_512_345

_open_snapshots: list[object] = []


def start_clock() -> None:
    """Mine every block one second after the previous one, from a fixed start.

    This makes tests deterministic on a busy machine: rounding of income depends on the seconds it
    streamed.
    """
    _tick_by_blocks()
    chain.pending_timestamp = FIRST_SECOND
    chain.mine()


def _tick_by_blocks() -> None:
    chain.provider.make_request("anvil_setBlockTimestampInterval", [1])


@contextmanager
def restored_chain() -> Iterator[None]:
    """Restore the chain at the end of the block.

    Raises RuntimeError if something in the block reverted to an earlier state, or if a block that
    began later is still open. Anvil would later revert to a deleted block, and stay broken.
    """
    provider = chain.provider
    snapshot = provider.snapshot()
    _open_snapshots.append(snapshot)
    try:
        yield
        if _open_snapshots[-1] != snapshot:
            raise RuntimeError(f"snapshot {snapshot!r} is not the newest of {_open_snapshots}")
    finally:
        _open_snapshots.remove(snapshot)
    if not provider.restore(snapshot):
        raise RuntimeError(f"snapshot {snapshot!r} is no more: something went back to before it")
    # A later test can send the same transaction in another block.
    chain.history._hash_to_receipt_map.clear()


@contextmanager
def own_branch(name: str) -> Iterator[None]:
    """Like `restored_chain`, and no block has the hash of a block on another branch.

    Anvil keeps past states by block hash, even after a restore. If a block is mined again, its new
    state is deleted when the old one expires, which can be a moment later.

    A restore keeps the settings of Anvil's clock, so each branch sets them again.
    """
    with restored_chain():
        _tick_by_blocks()
        chain.provider.make_request("anvil_setCoinbase", ["0x" + keccak(text=name)[:20].hex()])
        chain.mine()
        yield
