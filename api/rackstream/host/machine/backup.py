"""`rackstream backup` and `restore`: save and restore a machine's keys, files and databases.

A backup is a tar file with a dump of each database, the cache of past events, and a member named
`secrets`. That member holds the private keys, the small files and the other members' hashes. Each
member is encrypted in chunks with AES-GCM, using the password in `keys/backup.password`. The hashes
prove that no chunk is missing or out of order.

A restore replaces the databases. It adds missing files and keys, but never overwrites existing
ones, because those are newer than the backup. Damaged files and keys are set aside. docs/live.md
describes how the services catch up.
"""

import io
import json
import os
import secrets
import shlex
import shutil
import sqlite3
import tarfile
import time
from collections.abc import Callable, Container, Iterator
from contextlib import nullcontext, suppress
from hashlib import sha256
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import IO, Any, Final, cast

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from rackstream.base.files.atomic import set_aside
from rackstream.base.files.config import is_damaged_json, read_text, sha256_of
from rackstream.base.files.ownership import acted_for, acting_for, give, make_folder, owner_for
from rackstream.base.files.presence import exists
from rackstream.chain import deployments
from rackstream.chain.contracts import InferencePayments
from rackstream.chain.platform import Platform
from rackstream.chain.record import directory
from rackstream.chain.scanning import event_cache
from rackstream.domain.errors import ConfigurationError
from rackstream.domain.formatting import price, utc
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import Address
from rackstream.host.machine import environment, programs
from rackstream.host.machine.checks.damage import (
    WHOLE_BACKUP_FILE,
    check_damage,
    note_lacking_files,
)
from rackstream.host.machine.checks.machine import BACKUP_FILE
from rackstream.host.machine.config import Config, read
from rackstream.host.machine.gas import REFILLS_FILE
from rackstream.host.machine.gpus import gpu_lists
from rackstream.host.machine.gpus.old_issuer import FORMER_OWNERS_FILE
from rackstream.host.machine.identity import require_same_machine
from rackstream.host.machine.keystores import (
    API_KEY_FILE,
    NEXT,
    OWNERS_PASSWORD,
    REPLACED,
    damaged_key_files,
    ensure_key,
    find_address,
    keystore_of,
    write_private,
)
from rackstream.host.machine.own_platform import is_revoked
from rackstream.host.machine.permissions import closed_files
from rackstream.host.machine.postgres import Postgres
from rackstream.host.machine.scaffold import add_profile
from rackstream.host.machine.serve import paused
from rackstream.kit.cli import accounts
from rackstream.kit.cli.connection import open_platform

PASSWORD_FILE: Final = "keys/backup.password"  # noqa: S105
DEFAULT_NAMES: Final = "????-??-??T??????Z.tar"

_FORMAT: Final = b"rackstream backup 1"
_EVENTS: Final = "events"
_PASSWORD_CHARS: Final = 43
_NONCE_BYTES: Final = 12
_TAG_BYTES: Final = 16
_PART_BYTES: Final = 2**20


def create(config: Config, target: Path, say: Callable[[str], None]) -> None:
    """Write a backup while the services run. An interrupted backup leaves no file."""
    password = config.path.parent / PASSWORD_FILE
    if not exists(password):
        write_private(password, secrets.token_urlsafe(32) + "\n")
        say(f"Copy {password} to a safe place now, apart from the backups. They all need it.")
    warnings = _password_warnings(password)
    warnings += [f"this backup is incomplete:\n{found}" for found in check_damage(config.path)]
    for warning in warnings:
        say(f"warning: {warning}")
    files = _files_to_save(config, say)
    for name in set(config.services_with("database_url")) - {"web", *programs.embedded(config)}:
        say(f"The {name} has a database server of its own, which is not in the backup.")
    content: dict[str, Any] = {
        "at": int(time.time()),
        "config": config.path.name,
        "files": {name: read_text(file, file.stat().st_size) for name, file in files.items()},
        "keys": _private_keys(config.keys),
    }
    urls = _urls_file(config)
    if exists(urls):
        content["urls"] = read_text(urls)
    with acting_for(acted_for(), target.parent):
        make_folder(target.parent, 0o700)
        owner = owner_for(target)
    make_folder(config.data, 0o700)
    postgres = programs.postgres_of(config)
    with (
        TemporaryDirectory(dir=target.parent) as name,
        nullcontext() if config.is_node else postgres.running(),
    ):
        work = Path(name)
        cipher = _cipher(password)
        # A node has no database. The web pages' index can be rebuilt from the chain.
        databases = [] if config.is_node else [db for db in postgres.databases() if db != "web"]
        for database in databases:
            with postgres.dump(database) as dump:
                _encrypt(cipher, dump, work / database)
        content["dumps"] = {database: sha256_of(work / database).hex() for database in databases}
        members = ["secrets", *databases]
        if _copy_events(_events_file(config), work / "plain"):
            with (work / "plain").open("rb") as events:
                _encrypt(cipher, events, work / _EVENTS)
            content[_EVENTS] = sha256_of(work / _EVENTS).hex()
            members.append(_EVENTS)
        _encrypt(cipher, io.BytesIO(json.dumps(content).encode()), work / "secrets")
        archive = _pack(work, members)
        give(archive, owner)
        archive.replace(target)
    note = f"{content['at']} {target.resolve()}"
    note_lacking_files(config.path)
    write_private(config.data / BACKUP_FILE, note)
    if not warnings:
        write_private(config.data / WHOLE_BACKUP_FILE, note)
    say(f"Wrote {target}. Copy it to another machine.")


def _password_warnings(password: Path) -> list[str]:
    """Warn of a short password, which its owner may have chosen. Refuse an empty one."""
    length = len(read_text(password).strip())
    remedy = (
        f"Copy your saved password into it. For a new one, run `rm {shlex.quote(str(password))}`"
        " and `rackstream backup`; earlier backups still need the old one"
    )
    if not length:
        raise ConfigurationError(f"{password} is empty, so no backup was written. {remedy}")
    if length < _PASSWORD_CHARS:
        return [f"{password} has only {length} characters, so it may be cut short. {remedy}."]
    return []


def _files_to_save(config: Config, say: Callable[[str], None]) -> dict[str, Path]:
    """Return the machine's small files by relative path. Skip those outside its folder."""
    candidates = [
        config.path,
        config.path.with_name(environment.FILE),
        config.manifest,
        *config.replaced_manifests.glob("*.json"),
        config.fleet,
        config.data / REFILLS_FILE,
        config.data / FORMER_OWNERS_FILE,
        config.keys / API_KEY_FILE,
        programs.token_file(config),
        *(sale.api_key_file for sale in config.sales if sale.api_key_file),
        deployments.path_of(config.records, config.chain_id),
    ]
    folder = config.path.parent
    for service, setting in (("gateway", "refused_payers"), ("agent", "push_token_file")):
        if named := config.services.get(service, {}).get(setting):
            candidates.append(folder / named)
    files = {os.path.relpath(file, folder): file for file in candidates if exists(file)}
    for name, file in list(files.items()):
        if name.startswith(".."):
            del files[name]
            say(f"{file} is outside the folder, and not in the backup.")
    return files


def _private_keys(folder: Path) -> dict[str, str]:
    """Unlock each keystore that has a password file. Return the keys in hex, by name."""
    keys = {}
    for keystore in folder.rglob("*.json"):
        if exists(accounts.password_file_of(keystore)):
            name = str(keystore.relative_to(folder).with_suffix(""))
            keys[name] = accounts.unlock(keystore.stem, keystore).hex()
    return keys


def _pack(work: Path, members: list[str]) -> Path:
    """Pack files of the folder `work` into a private tar file there."""
    new = work / "new.tar"
    with new.open("wb") as file:
        with tarfile.open(fileobj=file, mode="w") as archive:
            for member in members:
                archive.add(work / member, member)
        file.flush()
        os.fsync(file.fileno())
    new.chmod(0o600)
    return new


async def restore(
    source: Path,
    password: Path,
    folder: Path,
    ask: Callable[[], object],
    say: Callable[[str], None],
    *,
    files_only: bool = False,
) -> None:
    """Restore a backup into `folder`. `ask` is called first, so that the user can confirm."""
    with TemporaryDirectory(dir=folder) as name:
        work = Path(name)
        content = _unpack(source, password, work)
        saved = work / "files"
        _add_missing(saved, content["files"])
        keys = {Signer(bytes.fromhex(secret)).address for secret in content["keys"].values()}
        damaged = require_same_machine(source, saved / content["config"], keys, folder)
        for file in damaged:
            say(f"warning: {file} is damaged, so it was not compared with the backup.")
        for file, repair in closed_files(folder / content["config"]).items():
            say(
                f"warning: {file} has the wrong owner or permissions. If that is the only fault, a"
                f" restore is not needed: {repair}."
            )
        effect = "The databases are kept" if files_only else "Later receipts and samples are lost"
        say(f"The backup was made on {utc(content['at'])}. {effect}.")
        say("No other machine may still run with these keys.")
        ask()
        config = _restore_files(folder, content, password=password, damaged=damaged, say=say)
        _set_keys_aside(config.keys, keys, say, restores_password=files_only)
        if not exists(_events_file(config)):
            _copy_events(work / _EVENTS, _events_file(config))
        platform = await open_platform(config.connection, "code", say)
        try:
            await platform.client.catch_up()
            await _restore_keys(config, platform, content["keys"], say)
            _drop_replaced_token(config, content)
            if config.is_node:
                await gpu_lists.catch_up_node(platform, config, say)
            if files_only:
                say("Restored. Next: `rackstream apply`, and `rackstream serve` unless it runs.")
                return
            with paused(config):
                bound = await _loss_bound(config, platform)
                _restore_databases(config, {name: work / name for name in content["dumps"]})
        finally:
            await platform.client.close()
    if config.is_node:
        say(
            "Restored. Next: `rackstream serve`, unless it runs. If this node's key was replaced"
            " after the backup, and the new key is lost, run `rackstream key replace agent`."
        )
        return
    add_profile(config, say)
    say(
        f"Restored. At most {price(bound)} of later charges can no longer be collected. Nobody pays"
        " twice. Next: `rackstream apply`, and `rackstream serve` unless it runs."
    )


def prune(folder: Path, keep: int, say: Callable[[str], None], spared: Container[Path]) -> None:
    """Delete all but the newest `keep` backups that have the default name, except `spared`."""
    for old in sorted(folder.glob(DEFAULT_NAMES))[:-keep]:
        if old.resolve() not in spared:
            old.unlink()
            say(f"Deleted {old}.")


def _events_file(config: Config) -> Path:
    return event_cache.path_of(deployments.load(config.records, config.chain_id))


def _copy_events(source: Path, target: Path) -> bool:
    """Copy the event cache. Skip a missing or damaged cache, because it can be rebuilt."""
    with suppress(sqlite3.Error, OSError):
        if exists(source):
            event_cache.copy(source, target)
            return True
    return False


def _urls_file(config: Config) -> Path:
    record = deployments.load(config.records, config.chain_id)
    return directory.path_of(config.chain_id, record.address_of("MetricsOracle"))


def _add_missing(folder: Path, texts: dict[str, str]) -> None:
    for name, text in texts.items():
        path = folder / name
        if not exists(path):
            # One call would make only the innermost folder private.
            for parent in reversed(path.parents):
                make_folder(parent, 0o700)
            write_private(path, text)


def _cipher(password: Path) -> AESGCM:
    """Hash the password into a key. One SHA-256 is enough for a password of 256 random bits."""
    return AESGCM(sha256(read_text(password).strip().encode()).digest())


def _encrypt(cipher: AESGCM, source: IO[bytes], target: Path) -> None:
    with target.open("wb") as file:
        while part := source.read(_PART_BYTES):
            nonce = secrets.token_bytes(_NONCE_BYTES)
            file.write(nonce + cipher.encrypt(nonce, part, _FORMAT))


def _decrypted(cipher: AESGCM, path: Path) -> Iterator[bytes]:
    """Decrypt a file and yield it in chunks. Raises InvalidTag or ValueError."""
    with path.open("rb") as file:
        while part := file.read(_NONCE_BYTES + _PART_BYTES + _TAG_BYTES):
            yield cipher.decrypt(part[:_NONCE_BYTES], part[_NONCE_BYTES:], _FORMAT)


def _extract(source: Path, work: Path) -> None:
    """Copy the plain files at the top of a tar file into `work`. A backup has no other members."""
    with tarfile.open(source) as archive:
        for member in archive:
            target = (work / member.name).resolve()
            if not member.isfile() or target.parent != work.resolve():
                continue
            with target.open("wb") as file:
                shutil.copyfileobj(cast("IO[bytes]", archive.extractfile(member)), file)


def _unpack(source: Path, password: Path, work: Path) -> dict[str, Any]:
    """Extract, verify and decrypt a backup. Returns the content of its file `secrets`."""
    cipher = _cipher(password)
    try:
        _extract(source, work)
        content = json.loads(b"".join(_decrypted(cipher, work / "secrets")))
    except tarfile.TarError, FileNotFoundError, InvalidTag, ValueError:
        raise ConfigurationError(
            f"{source} is damaged, or the file {password} does not contain its password"
        ) from None
    digests = dict(content["dumps"])
    if _EVENTS in content:
        digests[_EVENTS] = content[_EVENTS]
    plain = work / "plain"
    for name, digest in digests.items():
        member = work / name
        if not exists(member) or sha256_of(member).hex() != digest:
            raise ConfigurationError(
                f"{source} is damaged: the dump of the database {name} does not match its checksum"
            )
        with plain.open("wb") as file:
            file.writelines(_decrypted(cipher, member))
        plain.replace(member)
    return dict(content)


def _restore_files(
    folder: Path,
    content: dict[str, Any],
    *,
    password: Path,
    damaged: list[Path],
    say: Callable[[str], None],
) -> Config:
    """Restore the small files that are missing or damaged. Return the resulting configuration."""
    texts = dict(content["files"])
    for name in texts:
        file = folder / name
        if file in damaged or (file.suffix == ".json" and is_damaged_json(file)):
            say(f"{file.name} is restored. The damaged file is now {set_aside(file).name}.")
    # A backup with an empty password still opens, but must not pass that password on.
    if given := read_text(password).strip().encode():
        texts[PASSWORD_FILE] = read_text(password)
        own = folder / PASSWORD_FILE
        if exists(own) and given[:-1].startswith(own.read_bytes().strip()):
            say(f"{own.name} is restored. It was cut short, and is now {set_aside(own).name}.")
    restored = {folder.resolve() / name for name in content["files"] if not exists(folder / name)}
    _add_missing(folder, texts)
    config = read(folder / content["config"])
    if config.manifest in restored:
        _add_missing(config.data, {gpu_lists.RESTORED_FILE: ""})
    if "urls" in content:
        urls = _urls_file(config)
        _add_missing(urls.parent, {urls.name: content["urls"]})
    return config


def _set_keys_aside(
    folder: Path, saved: set[Address], say: Callable[[str], None], *, restores_password: bool
) -> None:
    """Make room for the backup's copies of damaged keys. An intact keystore that the backup lacks
    stays, because its password may still be found."""
    retired = filter(is_damaged_json, (folder / REPLACED).glob("*.json"))
    for file in [*damaged_key_files(folder), *retired]:
        keystore = file.with_suffix(".json")
        is_typed = file.name == OWNERS_PASSWORD and not (exists(file) or restores_password)
        if not is_typed and find_address(keystore) in (None, *saved):
            for part in filter(Path.exists, (keystore, accounts.password_file_of(keystore))):
                say(f"The key {file.stem} is damaged. {part.name} is now {set_aside(part).name}.")


async def _restore_keys(
    config: Config, platform: Platform, keys: dict[str, str], say: Callable[[str], None]
) -> None:
    """Add the missing keys. Those that were replaced since the backup go into `replaced/`."""
    if "owner" in keys:
        ensure_key(config.keys, "owner", bytes.fromhex(keys["owner"]))
    # A node has no owner's account, and so revokes no keys on chain.
    owner = None if config.is_node else accounts.find_signer(str(config.connection.account)).address
    for name, secret in keys.items():
        keystore = keystore_of(config.keys, name)
        address = Signer(bytes.fromhex(secret)).address
        if address in map(accounts.address_in, config.keys.rglob("*.json")):
            continue
        # A key that is being replaced is already revoked, but is still needed for signing.
        is_current = "/" not in name and name + NEXT not in keys
        retired = keystore_of(config.keys / REPLACED, f"{name}-{address}")
        if exists(keystore):
            keystore = retired
        elif is_current and owner and await is_revoked(platform, owner, address):
            say(f"The key {name} was replaced since: `rackstream key replace` makes a new one.")
            keystore = retired
        ensure_key(keystore.parent, keystore.stem, bytes.fromhex(secret))
    if not exists(keystore_of(config.keys, "session")):
        (config.keys / API_KEY_FILE).unlink(missing_ok=True)


def _drop_replaced_token(config: Config, content: dict[str, Any]) -> None:
    """Delete the backup's admission token, if its key was replaced since."""
    token = programs.token_file(config)
    if "admissions" not in content["keys"] or not exists(token):
        return
    saved_key = Signer(bytes.fromhex(content["keys"]["admissions"])).address
    keystore = keystore_of(config.keys, "admissions")
    is_current = exists(keystore) and accounts.address_in(keystore) == saved_key
    if not is_current and read_text(token) in content["files"].values():
        token.unlink()


async def _loss_bound(config: Config, platform: Platform) -> int:
    """Return the most that customers can owe the gateway, in 10⁻⁶ dollars. This is all funds locked
    for the gateway, plus each payer's balance up to the credit limit."""
    if "gateway" not in config.services:
        return 0
    payments = platform.get(InferencePayments)
    credit = int(programs.setting_of(config, "gateway", "credit_usd6"))
    names = ["Deposited", "Credited", "Refunded", "Locked"]
    start = platform.block_of(payments.ABI)
    events = [event async for event in payments.newest_first(names, from_block=start)]
    own = set(map(accounts.address_in, config.keys.rglob("gateway*.json")))
    locks = {
        (event.fields["payer"], event.fields["key"], event.fields["gateway"])
        for event in events
        if event.name == "Locked" and event.fields["gateway"] in own
    }
    balances = [
        (await payments.account(payer)).balance_usd6 for payer in payments.payers_in(events)
    ]
    locked = [(await payments.channel(*lock)).locked_usd6 for lock in locks]
    return sum(min(balance, credit) for balance in balances) + sum(locked)


def _restore_databases(config: Config, dumps: dict[str, Path]) -> None:
    """Load the dumps into a new PostgreSQL data folder. Keep the old one under another name."""
    now = time.time()
    data = config.data / "postgres"
    new = config.data / f"postgres-new-{int(now)}"
    with Postgres(new).running() as postgres:
        for database, dump in dumps.items():
            # Start above all earlier row ids: fewer than one row is written per millisecond.
            postgres.load(database, dump, first_number=int(now * 1_000))
    write_private(config.data / programs.RESTORED_FILE, str(int(time.time())))
    if exists(data):
        data.rename(config.data / f"postgres-before-{int(now)}")
    new.rename(data)
