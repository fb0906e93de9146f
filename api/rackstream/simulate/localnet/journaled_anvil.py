"""Anvil with cheap checkpoints.

A full checkpoint writes the whole chain, so its cost grows with every block. Here a checkpoint only
appends the new blocks' times and transactions to a journal. After a crash, a temporary second Anvil
replays the journal to rebuild those blocks. It writes a full checkpoint, from which the main Anvil
restarts.

The journal records only blocks. A change by one of Anvil's own methods, such as `anvil_setCode`, is
saved by the next full checkpoint.
"""

import json
import os
from collections.abc import Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from types import MappingProxyType
from typing import Any, Final, TypedDict

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.presence import exists
from rackstream.kit.processes import ProcessFailure, free_ports
from rackstream.simulate.localnet.anvil import Anvil, NodeGone, RpcRefused, rpc, rpc_batch

_KEPT_STATES: Final = 128
"""Anvil keeps the state of only this many recent blocks. Saving older states would be slow."""

_GAS_WEI: Final = 100 * 10**18


class _Transaction(TypedDict):
    hash: str
    sender: str
    signed: str


class _Entry(TypedDict):
    """A block, as one line of the journal."""

    number: int
    timestamp: str
    base_fee: str
    receipts_root: str
    transactions: list[_Transaction]


@dataclass(frozen=True)
class Recovery:
    """What a start has rebuilt from the journal.

    Attributes:
        saved_at: The machine's Unix time of the last checkpoint.
        lost: The hashes of the journal's transactions that could not be repeated.
    """

    saved_at: float
    lost: Sequence[str]


class JournaledAnvil(Anvil):
    """An Anvil whose chain is its file `state`, followed by the blocks of its journal."""

    options = ("--prune-history", str(_KEPT_STATES), "--disable-console-log")
    # The requests are short, and handing them between threads costs more than it gains.
    variables: Mapping[str, str] = MappingProxyType({"TOKIO_WORKER_THREADS": "1"})

    recovery: Recovery | None = None
    """None if the last start found no journal."""

    _saved: dict[str, Any] | None = None
    """The newest block that the files have."""
    _rewrites = 0

    @property
    def _journal(self) -> Path:
        return self._state.with_suffix(".journal")

    @property
    def is_compact(self) -> bool:
        """Whether the full checkpoint has every saved block."""
        return not exists(self._journal) or self._journal.stat().st_size == 0

    def start(self) -> None:
        with self._checkpointing:
            self._rewrites += 1
            is_restored = exists(self._state)
            try:
                self.recovery = self._recover() if is_restored and exists(self._journal) else None
                self._journal.unlink(missing_ok=True)
                super().start()
                if is_restored:
                    # Clients may have added blocks already, which the files lack.
                    self._saved = _block(self.port, hex(self._restored_number))
            except (NodeGone, RpcRefused) as error:
                raise ProcessFailure(f"anvil could not be restored: {error}") from error

    def compact(self, *, is_last: bool = False) -> None:
        """Write a full checkpoint, and shorten the journal. Other threads can go on appending to it
        meanwhile. `is_last` deletes it. Raises NodeGone or OSError."""
        with self._checkpointing:
            self._save()
            rewrites, size = self._rewrites, self._journal.stat().st_size
        content = self._dump()
        with self._checkpointing:
            if rewrites == self._rewrites:
                write_atomically(self._state, content)
                write_atomically(self._journal, self._journal.read_bytes()[size:])
            if is_last:
                self._journal.unlink()

    def _save(self) -> None:
        newest = _block(self.port, "latest")
        if self._saved is None or not self._append(self._saved, newest):
            self._rewrites += 1
            super()._save()
            self._journal.write_bytes(b"")
        self._saved = newest
        self._journal.touch()

    def _append(self, saved: dict[str, Any], newest: dict[str, Any]) -> bool:
        """Add the blocks after `saved`. Returns False if the chain has gone back meanwhile."""
        if newest["hash"] == saved["hash"]:
            return True
        numbers = range(_number(saved) + 1, _number(newest) + 1)
        blocks = rpc_batch(self.port, [("eth_getBlockByNumber", [hex(n), True]) for n in numbers])
        if not blocks or None in blocks or blocks[0]["parentHash"] != saved["hash"]:
            return False
        hashes = [tx["hash"] for block in blocks for tx in block["transactions"]]
        answers = rpc_batch(self.port, [("eth_getRawTransactionByHash", [tx]) for tx in hashes])
        signed = dict(zip(hashes, answers, strict=True))
        lines = "".join(json.dumps(_entry(block, signed)) + "\n" for block in blocks)
        # After a failed write the journal may end in half a line, so the next checkpoint is full.
        self._saved = None
        with self._journal.open("a", encoding="ascii") as file:
            file.write(lines)
            file.flush()
            os.fsync(file.fileno())
        return True

    def _recover(self) -> Recovery:
        saved_at = self._journal.stat().st_mtime
        entries: list[_Entry] = []
        # A crash can leave half a line.
        with suppress(ValueError):
            for line in self._journal.read_bytes().splitlines():
                entries.append(json.loads(line))
        kept = len(entries)
        while kept and (failed := self._replay(entries[:kept])) is not None:
            kept = failed
        lost = [tx["hash"] for entry in entries[kept:] for tx in entry["transactions"]]
        return Recovery(saved_at, lost)

    def _replay(self, entries: Sequence[_Entry]) -> int | None:
        """Mine these blocks on top of the full checkpoint, and save the result as the new one. If a
        block cannot be repeated, save nothing, and return its index."""
        log = self._program.log
        second = Anvil(
            free_ports(1)[0],
            self._state,
            log,
            genesis_time=self._genesis_time,
            accounts=self._accounts,
        )
        second.options = (*self.options, "--no-mining", "--order", "fifo")
        try:
            second.start()
            newest = _number(_block(second.port, "latest"))
            for index, entry in enumerate(entries):
                if entry["number"] > newest and not _mine_again(second.port, entry):
                    return index
            second.checkpoint()
        finally:
            second.stop()
        return None


def _block(port: int, tag: str) -> dict[str, Any]:
    return dict(rpc(port, "eth_getBlockByNumber", tag, False))


def _number(block: dict[str, Any]) -> int:
    return int(block["number"], 16)


def _entry(block: dict[str, Any], signed: dict[str, str]) -> _Entry:
    return _Entry(
        number=_number(block),
        timestamp=block["timestamp"],
        base_fee=block["baseFeePerGas"],
        receipts_root=block["receiptsRoot"],
        transactions=[
            _Transaction(hash=tx["hash"], sender=tx["from"], signed=signed[tx["hash"]])
            for tx in block["transactions"]
        ],
    )


def _mine_again(port: int, entry: _Entry) -> bool:
    """Returns whether the block's transactions have had the same results as before."""
    try:
        rpc(port, "anvil_setNextBlockBaseFeePerGas", entry["base_fee"])
        rpc(port, "evm_setNextBlockTimestamp", entry["timestamp"])
        for transaction in entry["transactions"]:
            _send_again(port, transaction)
    except RpcRefused:
        return False
    rpc(port, "evm_mine")
    return bool(_block(port, "latest")["receiptsRoot"] == entry["receipts_root"])


def _send_again(port: int, transaction: _Transaction) -> None:
    try:
        rpc(port, "eth_sendRawTransaction", transaction["signed"])
    except RpcRefused:
        # Local accounts get their gas from `anvil_setBalance`, which no block records.
        rpc(port, "anvil_setBalance", transaction["sender"], hex(_GAS_WEI))
        rpc(port, "eth_sendRawTransaction", transaction["signed"])
