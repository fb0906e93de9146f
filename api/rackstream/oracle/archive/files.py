"""An archive: named files in a folder or an S3-compatible store.

    samples/cluster=<id>/epoch=<epoch>/<shard>.parquet    see `parquet`
    proposals/<root>.json                                 as GET /v1/peer/proposals/{root}
    gpus/<root>.json                                      as GET /v1/clusters/{id}/gpus?root={root}
    replaced/<sha256>/<name>                              the earlier content of a file that changed

An `Archive` object can be pickled, so that other processes can read the files directly.
"""

import os
from dataclasses import dataclass
from hashlib import sha256
from importlib.util import find_spec
from pathlib import Path
from typing import Protocol

from rackstream.base.files.presence import is_dir
from rackstream.domain.errors import ArchiveDamaged, ArchiveUnavailable, ConfigurationError
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.types import ClusterId, Epoch


class Archive(Protocol):
    """A store of named files. Its methods block, and raise ArchiveUnavailable."""

    def read(self, name: str) -> bytes | None:
        """A file's content; None if there is no such file."""

    def write(self, name: str, content: bytes) -> None:
        """Create or replace a file, atomically and durably. To keep its content, use `put`."""

    def delete(self, name: str) -> None:
        """Delete a file, if it exists."""


def shard_name(cluster_id: ClusterId, epoch: Epoch, shard: int) -> str:
    return f"samples/cluster={cluster_id}/epoch={epoch}/{shard}.parquet"


def proposal_name(root: bytes) -> str:
    return f"proposals/{to_hex(root)}.json"


def gpus_name(root: bytes) -> str:
    return f"gpus/{to_hex(root)}.json"


def put(archive: Archive, name: str, content: bytes) -> None:
    """Write a file. If it exists with other content, first copy that to `replaced/`, because it may
    exist nowhere else. Raises ArchiveUnavailable."""
    earlier = archive.read(name)
    if earlier == content:
        return
    if earlier is not None:
        copy = f"replaced/{sha256(earlier).hexdigest()}/{name}"
        archive.write(copy, earlier)
        if archive.read(copy) != earlier:
            raise ArchiveDamaged(copy, "it differs from what was written")
    archive.write(name, content)


def open_archive(location: str, keys: tuple[str, str] | None = None) -> Archive:
    """Open the archive in a folder or at an `s3://` URL, without connecting. Raises
    ConfigurationError."""
    for package in ("pyarrow", "botocore") if "://" in location else ("pyarrow",):
        if find_spec(package) is None:
            raise ConfigurationError(
                f'an archive needs {package}: pip install "rackstream[archive]"'
            )
    if "://" in location:
        from rackstream.oracle.archive.s3 import Bucket

        return Bucket.at(location, keys)
    return Folder(Path(location).expanduser().absolute())


@dataclass(frozen=True, slots=True)
class Folder:
    """An archive in a folder. The folder must exist: a missing one may be an unmounted disk."""

    path: Path

    def read(self, name: str) -> bytes | None:
        try:
            return self._file(name).read_bytes()
        except FileNotFoundError:
            return None
        except OSError as error:
            raise ArchiveUnavailable(f"the archive cannot be read: {error.strerror}") from error

    def write(self, name: str, content: bytes) -> None:
        file = self._file(name)
        partial = file.with_name(f".{file.name}.part")
        try:
            file.parent.mkdir(parents=True, exist_ok=True)
            partial.write_bytes(content)
            _sync(partial)
            partial.replace(file)
            for folder in Path(name).parents:
                _sync(self.path / folder)
        except OSError as error:
            raise ArchiveUnavailable(f"the archive cannot be written: {error.strerror}") from error

    def delete(self, name: str) -> None:
        file = self._file(name)
        try:
            file.unlink(missing_ok=True)
            if is_dir(file.parent) and not any(file.parent.iterdir()):
                file.parent.rmdir()
        except OSError as error:
            raise ArchiveUnavailable(f"the archive cannot be written: {error.strerror}") from error

    def _file(self, name: str) -> Path:
        if not is_dir(self.path):
            raise ArchiveUnavailable(f"the archive's folder {self.path} does not exist")
        return self.path / name


def _sync(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)
