"""Stores a machine's keys as `NAME.json` and `NAME.password`, readable only by their owner."""

import json
import re
import secrets
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import Final

from eth_account import Account

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.config import read_text
from rackstream.base.files.ownership import make_folder
from rackstream.base.files.presence import exists
from rackstream.domain.errors import InvalidInput, KeyRefused
from rackstream.domain.types import Address
from rackstream.kit.cli.accounts import address_in, decrypt, password_file_of

API_KEY_FILE: Final = "api-key"
NEXT: Final = "-next"
REPLACED: Final = "replaced"
OWNERS_PASSWORD: Final = "owner.password"  # noqa: S105
"""An owner may delete this file, and type the password instead."""

_OWN_NAME: Final = re.compile(
    rf"(owner|agent|reporter|gateway|keeper|admissions|gas|session)({NEXT})?"
)

_SCRYPT_ROUNDS: Final = 2**10
"""The number of scrypt rounds. A low number suffices, as these passwords have 256 random bits."""


def keystore_of(folder: Path, name: str) -> Path:
    return folder / f"{name}.json"


def ensure_key(folder: Path, name: str, secret: bytes | None = None) -> Address:
    """Return a key's address. Create the key first if it is missing, from `secret` or at random."""
    keystore = keystore_of(folder, name)
    if not exists(keystore):
        make_folder(folder, 0o700)
        write_private(folder / ".gitignore", "*\n")
        password = secrets.token_urlsafe(32)
        # The password comes first: a keystore without it would be lost.
        write_private(password_file_of(keystore), password + "\n")
        key = secret or Account.create().key
        write_private(
            keystore, json.dumps(Account.encrypt(key, password, iterations=_SCRYPT_ROUNDS))
        )
    return address_in(keystore)


def find_address(keystore: Path) -> Address | None:
    """Return a key's address; None if its keystore is damaged or missing."""
    with suppress(KeyRefused):
        return address_in(keystore)
    return None


def damaged_key_files(folder: Path) -> Iterator[Path]:
    """Yield the damaged or missing file of each key that cannot be opened."""
    names = {file.stem for pattern in ("*.json", "*.password") for file in folder.glob(pattern)}
    for name in sorted(filter(_OWN_NAME.fullmatch, names)):
        keystore = keystore_of(folder, name)
        password = password_file_of(keystore)
        try:
            decrypt(keystore, read_text(password).rstrip("\n"))
        except KeyRefused, InvalidInput:
            yield password if find_address(keystore) else keystore


def newest_of(folder: Path, name: str) -> Path:
    """Return a key's keystore, or the keystore of its replacement if one is waiting."""
    following = keystore_of(folder, name + NEXT)
    return following if exists(following) else keystore_of(folder, name)


def create_successor(folder: Path, name: str) -> Address:
    """Create a key's replacement. That of a reporter or agent waits beside the key in use."""
    has_notice_period = name in ("reporter", "agent") and exists(keystore_of(folder, name))
    new_name = name + NEXT if has_notice_period else name
    retire(folder, new_name)
    return ensure_key(folder, new_name)


def retire(folder: Path, name: str) -> None:
    """Move a key into `replaced/`. Its successor, if there is one, takes its place."""
    keystore = keystore_of(folder, name)
    following = keystore_of(folder, name + NEXT)
    if exists(keystore):
        make_folder(folder / REPLACED, 0o700)
        _move(keystore, keystore_of(folder / REPLACED, f"{name}-{address_in(keystore)}"))
    if exists(following):
        _move(following, keystore)


def _move(source: Path, target: Path) -> None:
    """Move a keystore and its password file, so that even a crash cannot separate them."""
    password = password_file_of(source)
    # An owner may have deleted the file, and type the password.
    if exists(password):
        write_private(password_file_of(target), read_text(password))
    source.replace(target)
    password.unlink(missing_ok=True)


def write_private(path: Path, text: str) -> None:
    """Write a file atomically and durably, readable by its owner alone."""
    write_atomically(path, text.encode(), 0o600)
