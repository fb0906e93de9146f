"""Finds a cluster's documents in a local folder, and matches them with the hashes on chain.

The chain stores no URLs, so the web server's administrator puts the documents into a subfolder
named after the cluster's id. A prospectus can also be in the top folder. Files that do not match
the chain are neither listed nor served.
"""

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass
from functools import lru_cache
from hashlib import sha256
from pathlib import Path
from typing import Final

from rackstream.base.files.config import sha256_of
from rackstream.base.files.presence import is_file
from rackstream.domain.errors import Malformed
from rackstream.domain.signing.hashing import hash_leaf
from rackstream.domain.signing.merkle import MerkleTree

MAX_BYTES: Final = 64 * 2**20


@dataclass(frozen=True, slots=True)
class Document:
    cluster_id: int
    path: Path
    sha256: bytes
    content: bytes | None = None
    """The document's content, if it is stored on chain."""

    @classmethod
    def of(cls, cluster_id: int, name: str, content: bytes) -> Document:
        return cls(cluster_id, Path(name), sha256(content).digest(), content)

    @property
    def name(self) -> str:
        return self.path.name.encode(errors="replace").decode()

    @property
    def url(self) -> str:
        return f"/cluster/{self.cluster_id}/documents/{self.sha256.hex()}"

    def read(self) -> bytes | None:
        """Return the document's content, or None if the file has changed since it was listed."""
        if self.content is not None:
            return self.content
        with suppress(OSError), self.path.open("rb") as file:
            content = file.read(MAX_BYTES)
            return content if sha256(content).digest() == self.sha256 else None
        return None


class DocumentFolder:
    """Looks up cluster documents by their hashes. Finds nothing if `folder` is None."""

    def __init__(self, folder: Path | None) -> None:
        self._folder = folder

    async def prospectus(self, cluster_id: int, digest: bytes) -> Document | None:
        """Find the prospectus whose SHA-256 is `digest`."""
        files = await self._files(cluster_id, str(cluster_id), "")
        return next((file for file in files if file.sha256 == digest), None)

    async def registered(
        self, cluster_id: int, root: bytes, prospectus: bytes | None
    ) -> list[Document]:
        """Return the cluster's files if their Merkle root is `root`, else an empty list. If the
        root differs, try again without the file whose hash is `prospectus`."""
        files = await self._files(cluster_id, str(cluster_id))
        for some in (files, [file for file in files if file.sha256 != prospectus]):
            if MerkleTree(hash_leaf(file.sha256) for file in some).root == root:
                return some
        return []

    async def _files(self, cluster_id: int, *subfolders: str) -> list[Document]:
        if self._folder is None:
            return []
        folders = [self._folder / name for name in subfolders]
        return await asyncio.to_thread(_scan, cluster_id, folders)


def _scan(cluster_id: int, folders: Iterable[Path]) -> list[Document]:
    found = []
    for path in (path for folder in folders for path in sorted(folder.glob("[!.]*"))):
        with suppress(OSError, Malformed):
            stat = path.stat()
            if is_file(path) and stat.st_size <= MAX_BYTES:
                found.append(
                    Document(cluster_id, path, _digest(path, stat.st_size, stat.st_ctime_ns))
                )
    return found


@lru_cache(maxsize=10_000)
def _digest(path: Path, *version: int) -> bytes:
    return sha256_of(path)
