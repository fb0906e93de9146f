"""The folder of `rackstream.local`: its chain, its record, and the files for `ape console`."""

import json
import os
import re
import shlex
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.config import is_damaged_json
from rackstream.base.files.presence import exists
from rackstream.chain import deployments
from rackstream.domain.errors import ConfigurationError
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.kit.deployment.ape_project import DEFAULTS
from rackstream.simulate.localnet.anvil import newest_block
from rackstream.simulate.localnet.workspace import Workspace, clear

_MARK: Final = (
    "# Written by rackstream.local at each start. Delete this line to keep your changes.\n"
)

_NEVER_SAVED: Final = b"null"
"""The saved record until the first checkpoint. An empty file would look like a damaged one."""

_CONSOLE_EXTRAS: Final = """\
from pathlib import Path

from rackstream.console.extras import console_verbs


def ape_init_extras(**_):
    return console_verbs(Path(__file__).parent / {records!r})
"""


@dataclass(frozen=True)
class Folder:
    """`path` may be the user's project, so the services' files stay in a subfolder. `records` is
    the folder of the deployment record."""

    path: Path
    records: Path

    @property
    def workspace(self) -> Workspace:
        return Workspace(self.path / "local-chain")

    @property
    def chain(self) -> Path:
        return self.workspace.state / "anvil.json"

    @property
    def record(self) -> Path:
        return deployments.path_of(self.records, LOCAL_CHAIN_ID)

    @property
    def _saved_record(self) -> Path:
        """The record as it was at the chain's last checkpoint."""
        return self.workspace.state / "record.json"

    def fleet(self, port: int) -> Path:
        return self.workspace.state / f"fleet-{port}.json"

    def newest_fleet(self) -> Path | None:
        """Find the fleet file of the last gateway that ran here. A damaged one is passed over."""
        files = self.workspace.state.glob("fleet-*.json")
        own = (file for file in files if re.fullmatch(r"fleet-\d+", file.stem))
        newest = max(own, key=lambda file: file.stat().st_mtime_ns, default=None)
        return None if newest is None or is_damaged_json(newest) else newest

    def prepare(self) -> None:
        """Prepare the start of our own Anvil. After a crash, the record goes back to the last
        checkpoint, as the chain does. Raises ConfigurationError rather than lose anything."""
        saved = self._saved_record.read_bytes() if exists(self._saved_record) else b""
        if exists(self.chain) and (not saved or is_damaged_json(self._saved_record)):
            remedy = "Restore it"
            if exists(self.record) and not is_damaged_json(self.record):
                remedy = f"Run `{shlex.join(['cp', str(self.record), str(self._saved_record)])}`"
            raise ConfigurationError(
                f"the saved chain's record {self._saved_record} is damaged or missing. {remedy}"
            )
        if not exists(self._saved_record) and exists(self.record):
            raise ConfigurationError(
                f"the deployment record {self.record} belongs to another chain. Choose another"
                f" folder, or give the URL of that chain's running node",
                value=str(self.record),
            )
        if saved and saved != _NEVER_SAVED:
            try:
                newest_block(self.chain)
            except OSError, ValueError:
                raise ConfigurationError(
                    f"the saved chain {self.chain} is damaged. Restore it from a backup"
                ) from None
            write_atomically(self.record, saved)
            return
        clear(self.workspace.state)
        write_atomically(self._saved_record, _NEVER_SAVED)
        self.record.unlink(missing_ok=True)

    def save(self, checkpoint: Callable[[], None]) -> None:
        # The record is read first, so that it names no contract that the checkpoint lacks.
        record = self.record.read_bytes()
        checkpoint()
        if record != self._saved_record.read_bytes():
            write_atomically(self._saved_record, record)

    def write_console_files(self, chain_url: str) -> None:
        """Make `ape console` in this folder reach the chain. The user's own files are kept."""
        settings = DEFAULTS | {"foundry": DEFAULTS["foundry"] | {"host": chain_url}}
        records = os.path.relpath(self.records, self.path)
        files = {
            # JSON is YAML too.
            "ape-config.yaml": json.dumps(settings, indent=2) + "\n",
            "ape_console_extras.py": _CONSOLE_EXTRAS.format(records=records),
        }
        for name, text in files.items():
            file = self.path / name
            if not exists(file) or file.read_bytes().startswith(_MARK.encode()):
                write_atomically(file, (_MARK + text).encode())


def gateway_port(fleet: Path) -> int:
    return int(fleet.stem.removeprefix("fleet-"))
