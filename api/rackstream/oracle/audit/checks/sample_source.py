"""Reads what reporters publish: samples, lists of GPUs, and which samples a report is based on.

Every download is verified against signatures and the Merkle roots on chain. Valid downloads are
saved in a folder, so that a later audit needs no reporter. These are its files and their sources:

    proposals/<root>.json    GET /v1/peer/proposals/{root}
    batches/<id>.json        GET /v1/peer/batches/{id}
    shards/<epoch>-<root>.jsonl  GET /v1/peer/epochs/…/shards/{shard}/roots/{root}/batches
    proofs/<epoch>-<root>.jsonl  the same with …/proofs, for an attested cluster
    gpus/<root>.json         GET /v1/clusters/{id}/gpus?root={root}

A reporter's archive has proposals and GPUs under the same names, and shards as Parquet files.
"""

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import httpx

from rackstream.base.files.presence import is_file
from rackstream.base.http.body_limit import BULK_MAX_BYTES
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.domain.errors import (
    ArchiveDamaged,
    ArchiveUnavailable,
    InvalidInput,
    Malformed,
    NotFound,
    reason_of,
)
from rackstream.domain.redaction import host_of
from rackstream.domain.signing.codec import parse_digest, parse_json, parse_list, parse_uint, to_hex
from rackstream.domain.telemetry.manifest_pages import parse_whole
from rackstream.domain.telemetry.shards import parse_shard_roots
from rackstream.domain.types import UINT32_MAX, ClusterId, Digest, Epoch
from rackstream.oracle.archive.files import Archive, gpus_name, proposal_name
from rackstream.oracle.audit.checks.download_errors import describe_failure

_TIMEOUT_SECONDS: Final = 30.0

# Seconds between attempts. An audit can take days, and should survive a store's restart.
_ARCHIVE_PAUSES: Final = (1, 2, 4, 8, 16, 32)


@dataclass(frozen=True, slots=True)
class ReportedHour:
    """Identifies the sample batches behind a reported hour. Rules before version 3 list the
    batches' ids. Later rules list the Merkle root of each shard."""

    batch_ids: Sequence[Digest]
    sample_root: Digest
    shard_roots: Mapping[int, Digest]


FaultFinder = Callable[[bytes], Awaitable[str]]
"""A function that returns what is wrong with a download, or an empty string if it is valid."""


class SampleSource:
    """Fetches the samples and manifests for an audit from a folder, an archive or reporters.

    Valid downloads are saved in the folder. If reporters serve only invalid data, the methods
    return that data, so that the audit can show what is wrong with it.
    """

    def __init__(
        self,
        folder: Path | None = None,
        reporters: Sequence[str] = (),
        client: httpx.AsyncClient | None = None,
        *,
        archive: Archive | None = None,
    ) -> None:
        self.archive = archive
        self._archive_failure = ""
        self._folder = folder
        self._reporters = [url.rstrip("/") for url in reporters]
        self._silent: dict[str, str] = {}
        self._client = client or AsyncLimitedClient(
            max_bytes=BULK_MAX_BYTES, timeout=_TIMEOUT_SECONDS
        )

    @property
    def is_empty(self) -> bool:
        return self._folder is None and self.archive is None and not self._reporters

    @property
    def has_failed(self) -> bool:
        """Whether the archive, or every reporter, has stopped answering."""
        are_all_silent = bool(self._silent) and self._silent.keys() == set(self._reporters)
        return are_all_silent or bool(self._archive_failure)

    async def close(self) -> None:
        await self._client.aclose()

    async def hours(
        self, root: Digest, root_of: Callable[[Mapping[ClusterId, ReportedHour]], Digest]
    ) -> dict[ClusterId, ReportedHour]:
        """Fetch each cluster's hour in the report with this `root`. The download is valid if the
        callback `root_of` computes the same root from it. Raises NotFound or InvalidInput."""

        async def fault_of(content: bytes) -> str:
            try:
                found = root_of(_hours(content))
            except InvalidInput as error:
                return error.message
            return "" if found == root else f"the report would have the root {to_hex(found)}"

        path = f"/v1/peer/proposals/{to_hex(root)}"
        return _hours(await self._document(proposal_name(root), path, fault_of))

    async def batch(self, batch_id: Digest, fault_of: FaultFinder) -> bytes:
        """Fetch a signed batch. Raises NotFound."""
        name = to_hex(batch_id)
        return await self._read(f"batches/{name}.json", f"/v1/peer/batches/{name}", fault_of)

    async def shard(
        self, cluster_id: ClusterId, epoch: Epoch, shard: int, root: Digest, fault_of: FaultFinder
    ) -> bytes:
        """Fetch the signed batches of the shard with this root, one per line. Raises NotFound."""
        name = to_hex(root)
        path = f"/v1/peer/epochs/{epoch}/clusters/{cluster_id}/shards/{shard}/roots/{name}/batches"
        return await self._read(f"shards/{epoch}-{name}.jsonl", path, fault_of)

    async def attested_shard(
        self, cluster_id: ClusterId, epoch: Epoch, shard: int, root: Digest, fault_of: FaultFinder
    ) -> bytes:
        """Like `shard`, but the file has the chips' proofs, an empty line, and then the batches."""
        name = to_hex(root)
        path = f"/v1/peer/epochs/{epoch}/clusters/{cluster_id}/shards/{shard}/roots/{name}/proofs"
        return await self._read(f"proofs/{epoch}-{name}.jsonl", path, fault_of)

    async def gpus(self, cluster_id: ClusterId, root: bytes) -> bytes:
        """Fetch the list of GPUs that has this Merkle root. Raises NotFound."""

        async def fault_of(content: bytes) -> str:
            try:
                found = await asyncio.to_thread(lambda: parse_whole(content)[1].checked_root())
            except InvalidInput as error:
                return error.message
            return "" if found == root else f"the GPUs have the root {to_hex(found)}"

        path = f"/v1/clusters/{cluster_id}/gpus?root={to_hex(root)}"
        return await self._document(gpus_name(root), path, fault_of)

    async def from_archive[Result](self, read: Callable[[Archive], Awaitable[Result]]) -> Result:
        """Call `read` on the archive. Raises NotFound if it fails. An unavailable archive is
        retried for a minute. If it is still unavailable then, all later calls fail at once."""
        assert self.archive is not None
        pauses = iter(_ARCHIVE_PAUSES)
        while not self._archive_failure:
            try:
                return await read(self.archive)
            except ArchiveDamaged as error:
                raise NotFound(error.message) from error
            except ArchiveUnavailable as error:
                if (pause := next(pauses, None)) is None:
                    self._archive_failure = error.message
                else:
                    await asyncio.sleep(pause)
        raise NotFound(self._archive_failure)

    async def _document(self, name: str, path: str, fault_of: FaultFinder) -> bytes:
        if self.archive is None:
            return await self._read(name, path, fault_of)
        try:
            content = await self.from_archive(lambda archive: asyncio.to_thread(archive.read, name))
            if content is None:
                raise NotFound("the archive lacks this hour or its list of GPUs", value=name)
            if fault := await fault_of(content):
                raise NotFound(ArchiveDamaged(name, fault).message)
        except NotFound as missing:
            try:
                return await self._read(name, path, fault_of)
            except NotFound as error:
                raise NotFound(f"{missing.message}; {error.message}", value=path) from error
        return content

    async def _read(self, name: str, path: str, fault_of: FaultFinder) -> bytes:
        file = None if self._folder is None else self._folder / name
        if file is not None and is_file(file):
            return file.read_bytes()
        refusals = [] if file is None else [f"there is no {file}"]
        refusals += self._silent.values()
        invalid: bytes | None = None
        for url in self._reporters:
            if url in self._silent:
                continue
            try:
                response = await self._client.get(url + path)
                response.raise_for_status()
            except httpx.TransportError as error:
                # Skip this reporter from now on, because repeated timeouts could take hours.
                self._silent[url] = f"{host_of(url)}: {reason_of(error)}"
                refusals.append(self._silent[url])
                continue
            except httpx.HTTPError as error:
                refusals.append(f"{host_of(url)}: {describe_failure(error)}")
                continue
            fault = await fault_of(response.content)
            if fault:
                refusals.append(f"{host_of(url)}: {fault}")
                if invalid is None and _is_json(response.content):
                    invalid = response.content
                continue
            if file is not None:
                file.parent.mkdir(parents=True, exist_ok=True)
                partial = file.with_suffix(".part")
                partial.write_bytes(response.content)
                partial.replace(file)
            return response.content
        if invalid is not None:
            return invalid
        raise NotFound(
            "; ".join(refusals)
            or "no reporter was named to download samples from: use --reporter URL",
            value=path,
        )


def _is_json(content: bytes) -> bool:
    """Whether the content looks like a reporter's JSON, and not like a proxy's login page."""
    for document in (content, content.lstrip().partition(b"\n")[0]):
        with suppress(InvalidInput):
            parse_json(document, "download")
            return True
    return False


def _hours(content: bytes) -> dict[ClusterId, ReportedHour]:
    clusters = parse_list(parse_json(content, "clusters"), "clusters")
    return dict(_hour(cluster) for cluster in clusters)


def _hour(entry: Any) -> tuple[ClusterId, ReportedHour]:
    if not isinstance(entry, Mapping) or not isinstance(entry.get("batchIds"), list):
        raise Malformed("clusters", entry, "objects with batchIds")
    return ClusterId(parse_uint(entry.get("clusterId"), "clusterId", UINT32_MAX)), ReportedHour(
        [parse_digest(batch_id, "batchIds") for batch_id in entry["batchIds"]],
        parse_digest(entry.get("sampleRoot"), "sampleRoot"),
        parse_shard_roots(entry.get("shardRoots", {})),
    )
