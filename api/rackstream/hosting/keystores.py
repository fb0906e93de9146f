"""Stores a machine's keys as `NAME.json` and `NAME.password`, readable only by their owner."""

from __future__ import annotations

import json
import secrets
from pathlib import Path
from typing import Final

from eth_account import Account

from rackstream.atomic_files import write_atomically
from rackstream.kit.cli.accounts import address_in, password_file_of
from rackstream.types import Address

API_KEY_FILE: Final = "api-key"
NEXT: Final = "-next"
REPLACED: Final = "replaced"

_SCRYPT_ROUNDS: Final = 2**10
"""The number of scrypt rounds. A low number suffices, as these passwords have 256 random bits."""


def keystore_of(folder: Path, name: str) -> Path:
    return folder / f"{name}.json"


def ensure_key(folder: Path, name: str, secret: bytes | None = None) -> Address:
    """Return a key's address. Create the key first if it is missing, from `secret` or at random."""
    keystore = keystore_of(folder, name)
    if not keystore.exists():
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
        write_private(folder / ".gitignore", "*\n")
        password = secrets.token_urlsafe(32)
        # The password comes first: a keystore without it would be lost.
        write_private(password_file_of(keystore), password + "\n")
        key = secret or Account.create().key
        write_private(
            keystore, json.dumps(Account.encrypt(key, password, iterations=_SCRYPT_ROUNDS))
        )
    return address_in(keystore)


def newest_of(folder: Path, name: str) -> Path:
    """Return a key's keystore, or the keystore of its replacement if one is waiting."""
    following = keystore_of(folder, name + NEXT)
    return following if following.exists() else keystore_of(folder, name)


def retire(folder: Path, name: str) -> None:
    """Move a key into `replaced/`. Its successor, if there is one, takes its place."""
    keystore = keystore_of(folder, name)
    following = keystore_of(folder, name + NEXT)
    if keystore.exists():
        (folder / REPLACED).mkdir(mode=0o700, exist_ok=True)
        _move(keystore, keystore_of(folder / REPLACED, f"{name}-{address_in(keystore)}"))
    if following.exists():
        _move(following, keystore)


def _move(source: Path, target: Path) -> None:
    """Move a keystore and its password file, so that even a crash cannot separate them."""
    write_private(password_file_of(target), password_file_of(source).read_text(encoding="utf-8"))
    source.replace(target)
    password_file_of(source).unlink()


def write_private(path: Path, text: str) -> None:
    """Write a file atomically and durably, readable by its owner alone."""
    write_atomically(path, text.encode(), 0o600)
