"""Anvil with cheap checkpoints. They survive a crash of Anvil, but not of this process.

A full checkpoint writes the whole chain, so its cost grows with every block. Here only the first
checkpoint is full. Later ones add the new blocks' times and transactions to a journal in memory.
After a crash, a temporary second Anvil replays the journal to rebuild the same blocks. It writes a
full checkpoint, from which the main Anvil restarts.

After the first checkpoint, change the state only by transactions: the journal records nothing else.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property
from types import MappingProxyType
from typing import Any, Final

from rackstream.dev.localnet.anvil import Anvil, NodeGone, RpcRefused, newest_block, rpc, rpc_batch
from rackstream.kit.processes import ProcessFailure, free_ports

_KEPT_STATES: Final = 128
"""Anvil keeps the state of only this many recent blocks. Saving older states would be slow."""


@dataclass(frozen=True)
class _Entry:
    """A block as the node describes it, and its signed transactions."""

    block: dict[str, Any]
    transactions: list[str]


class JournaledAnvil(Anvil):
    """An Anvil that keeps new checkpoints in memory, so its file `state` is usually outdated."""

    options = ("--prune-history", str(_KEPT_STATES), "--disable-console-log")
    # The requests are short, and handing them between threads costs more than it gains.
    variables = MappingProxyType({"TOKIO_WORKER_THREADS": "1"})

    _saved_number: int | None = None

    @cached_property
    def _journal(self) -> list[_Entry]:
        return []

    def start(self) -> None:
        with self._checkpointing:
            if self._journal:
                self._replay()
                self._journal.clear()
            super().start()

    def _save(self) -> None:
        if self._saved_number is None:
            super()._save()
            self._saved_number = newest_block(self._state)[0]
            return
        newest = int(rpc(self.port, "eth_blockNumber"), 16)
        numbers = range(self._saved_number + 1, newest + 1)
        blocks = rpc_batch(self.port, [("eth_getBlockByNumber", [hex(n), False]) for n in numbers])
        hashes = [tx_hash for block in blocks for tx_hash in block["transactions"]]
        signed = iter(
            rpc_batch(self.port, [("eth_getRawTransactionByHash", [tx]) for tx in hashes])
        )
        self._journal.extend(
            _Entry(block, [next(signed) for _ in block["transactions"]]) for block in blocks
        )
        self._saved_number = newest

    def _replay(self) -> None:
        """Replay the journal on top of the full checkpoint, and save the result as the new one."""
        log = self._program.log
        second = Anvil(free_ports(1)[0], self._state, log, genesis_time=self._genesis_time)
        second.options = (*self.options, "--no-mining", "--order", "fifo")
        try:
            second.start()
            for entry in self._journal:
                _mine_again(second.port, entry)
            second.checkpoint()
        except (NodeGone, RpcRefused) as error:
            raise ProcessFailure(f"anvil could not be restored: {error}") from error
        finally:
            second.stop()


def _mine_again(port: int, entry: _Entry) -> None:
    block = entry.block
    rpc(port, "anvil_setNextBlockBaseFeePerGas", block["baseFeePerGas"])
    rpc(port, "evm_setNextBlockTimestamp", block["timestamp"])
    for signed in entry.transactions:
        rpc(port, "eth_sendRawTransaction", signed)
    rpc(port, "evm_mine")
    if rpc(port, "eth_getBlockByNumber", "latest", False)["hash"] != block["hash"]:
        raise ProcessFailure(
            f"anvil could not be restored: block {block['number']} differs from the original"
        )
