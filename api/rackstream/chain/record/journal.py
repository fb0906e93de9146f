"""Notes the last transactions that this machine has signed, before a node gets them.

A node can hide a pending transaction, and omit the events of a mined one. With the journal, the
next command still learns each one's fate:

- If its nonce is used, its receipt has its events. They are added to every answer that lacks them.
- Otherwise it may still be mined. The next transaction takes its nonce, so only one of them can be.
- If it lies above the next nonce, it may wait behind a gap, for example after a reorganisation. A
  new order would release it. So empty transactions use up these nonces before anything is planned.
- If its nonce is used and no receipt is found, its fate is unknown. The entry stays, and the same
  contract function is not called again.

An entry is a file, named by account, nonce and hash, so processes need no lock. Its content is
optional: package 0.6.0 wrote empty files, into the cache folder.
"""

import json
import shutil
import time
from collections.abc import Callable, Iterable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final, NamedTuple, Self

from platformdirs import user_cache_path, user_data_path

from rackstream.base.files.atomic import write_atomically
from rackstream.chain.deployments import Deployment
from rackstream.chain.log_reader import LogFilter
from rackstream.chain.plan import Step
from rackstream.chain.views import Log
from rackstream.domain.errors import Unavailable
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import Address

KEPT_NONCES: Final = 16

_INTENT: Final = "intent_"


class FateUnknown(Unavailable):
    """An earlier transaction may have made this payment, and the node cannot tell."""

    code = "fate-unknown"


class Entry(NamedTuple):
    """A signed transaction or, if `tx_hash` is empty, the intent to send one.

    Attributes:
        function: The result of `function_of`; empty if it is unknown.
        block: A block that existed before the transaction was sent.
        confirmed_at: The Unix time at which its receipt was first seen, or 0.
    """

    nonce: int
    tx_hash: bytes
    function: str = ""
    block: int = 0
    confirmed_at: int = 0


class Unresolved(NamedTuple):
    """An entry with a used nonce and no receipt. `refusal` is the node's error, if it gave one."""

    entry: Entry
    refusal: str | None

    def may_be(self, step: Step) -> bool:
        if self.entry.function:
            return self.entry.function == function_of(step)
        # Without an error, an entry of package 0.6.0 is probably older than the node's receipts.
        return self.refusal is not None


def function_of(step: Step) -> str:
    """Name a step's contract and function. A repeated order can differ in arguments such as its
    deadline, so they are left out."""
    return f"{step.to}_{step.data[:4].hex()}"


class TransactionJournal:
    """The transactions signed for one deployment. Without a `folder`, nothing is saved. Entries in
    `former_folder` are moved there when they are first read.

    Attributes:
        logs: The events from the receipts of noted transactions.
        open_nonces: For each account, the nonce that its next transaction must take, if any.
        unresolved: For each account, the entries whose fate is unknown.
    """

    def __init__(
        self, folder: Path | None, say: Callable[[str], None], former_folder: Path | None = None
    ) -> None:
        self._folder = folder
        self._former_folder = former_folder
        self._say = say
        self.logs: dict[Address, list[Log]] = {}
        self.open_nonces: dict[Address, int] = {}
        self.unresolved: dict[Address, list[Unresolved]] = {}

    @classmethod
    def of(cls, deployment: Deployment, say: Callable[[str], None]) -> Self:
        """Open this user's journal of a deployment."""
        if deployment.origin is None:
            return cls(None, say)
        name = f"{deployment.chain_id}-{deployment.origin.tx_hash[2:18]}"
        former_folder = user_cache_path("rackstream") / f"events-1-{name}.signed"
        return cls(user_data_path("rackstream") / "journal" / name, say, former_folder)

    def entries(self, account: Address) -> list[Entry]:
        """List an account's entries, the lowest nonce first."""
        self._move_former(account)
        found = []
        for file in self._files(f"{account}-*"):
            with suppress(ValueError):
                found.append(_read(file))
        return sorted(found)

    def doubtful_nonces(self, account: Address, nonce: int) -> range:
        """Return the nonces to use up before an order is planned. `nonce` is the account's next."""
        last = max((entry.nonce for entry in self.entries(account)), default=nonce)
        return range(nonce, last + 1) if last > nonce else range(0)

    def add(self, account: Address, entry: Entry) -> bool:
        """Note an entry, and return whether it is new."""
        if self._files(_name(account, entry)):
            return False
        try:
            self._write(account, entry)
        except OSError as error:
            self._say(f"warning: a later command cannot look this transaction up: {error}")
        unresolved = [unknown.entry for unknown in self.unresolved.get(account, ())]
        for old in self.entries(account):
            if old.nonce <= entry.nonce - KEPT_NONCES and old not in unresolved:
                self.remove(account, old)
        return True

    def confirm(self, account: Address, entry: Entry) -> None:
        """Note that an entry's receipt was seen."""
        if not entry.confirmed_at:
            with suppress(OSError):
                self._write(account, entry._replace(confirmed_at=int(time.time())))

    def remove(self, account: Address, entry: Entry) -> None:
        for file in self._files(_name(account, entry)):
            with suppress(OSError):
                file.unlink()

    def require_no_repeat(self, account: Address, steps: Iterable[Step]) -> None:
        """Raise FateUnknown if a step may repeat a transaction whose fate is unknown."""
        unresolved = self.unresolved.get(account, ())
        for step in steps:
            same = [unknown for unknown in unresolved if unknown.may_be(step)]
            if same and not step.is_approval:
                raise FateUnknown(
                    f"the transaction was not sent, because it could pay twice."
                    f" {self.describe(account, same)}",
                    value=same[-1].entry.nonce,
                )

    def describe(self, account: Address, unresolved: Sequence[Unresolved]) -> str:
        """Say which transactions have an unknown fate, and how the user can go on."""
        lines = [
            f"It is unknown whether these earlier transactions of {account} were mined. Try again"
            f" later, or with"
            " another node. Or look each one up in a block explorer, and then delete its file:"
        ]
        for entry, refusal in unresolved:
            name = to_hex(entry.tx_hash) if entry.tx_hash else f"one after block {entry.block}"
            lines.append(f"  {name}: {refusal or 'the node has no receipt'}")
            lines += [f"    {file}" for file in self._files(_name(account, entry))]
        return "\n".join(lines)

    def omitted_from(self, found: list[Log], wanted: LogFilter, blocks: range) -> list[Log]:
        """List the receipts' events that a node's answer `found` should have had."""
        own = [
            log
            for logs in self.logs.values()
            for log in logs
            if log.block_number in blocks and wanted.matches(log)
        ]
        if not own:
            return []
        # Some nodes number the events in a receipt differently.
        present = {(log.tx_hash, log.topics, log.data) for log in found}
        return [log for log in own if (log.tx_hash, log.topics, log.data) not in present]

    def _files(self, pattern: str) -> list[Path]:
        folders = filter(None, (self._folder, self._former_folder))
        return [file for folder in folders for file in folder.glob(pattern)]

    def _write(self, account: Address, entry: Entry) -> None:
        if self._folder is None:
            return
        facts = {
            "function": entry.function,
            "block": entry.block,
            "confirmedAt": entry.confirmed_at,
        }
        self._folder.mkdir(parents=True, exist_ok=True)
        write_atomically(self._folder / _name(account, entry), json.dumps(facts).encode())

    def _move_former(self, account: Address) -> None:
        if self._folder is None or self._former_folder is None:
            return
        for file in list(self._former_folder.glob(f"{account}-*")):
            # A file that cannot be moved is read where it is.
            with suppress(OSError):
                self._folder.mkdir(parents=True, exist_ok=True)
                shutil.move(file, self._folder / file.name)


def _name(account: Address, entry: Entry) -> str:
    return f"{account}-{entry.nonce}-{entry.tx_hash.hex() or _INTENT + entry.function}"


def _read(file: Path) -> Entry:
    """Read an entry. Raises ValueError if the file's name is not that of an entry."""
    _, nonce, name = file.name.split("-")
    if name.startswith(_INTENT) and not file.suffix:
        entry = Entry(int(nonce), b"", name.removeprefix(_INTENT))
    else:
        entry = Entry(int(nonce), bytes.fromhex(name))
    try:
        facts = json.loads(file.read_bytes())
        return entry._replace(
            function=str(facts["function"]),
            block=int(facts["block"]),
            confirmed_at=int(facts["confirmedAt"]),
        )
    except OSError, ValueError, KeyError, TypeError:
        return entry
