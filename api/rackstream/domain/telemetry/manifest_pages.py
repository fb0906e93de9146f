"""The messages that transfer a large GPU manifest in pages of at most 4,096 GPUs. Each message has
the JSON format of a manifest, with the extra keys below.

| message | keys | GPUs |
|---|---|---|
| page to a reporter | `proof` | those under one node of the Merkle tree |
| page from a reporter | `pages` | consecutive GPUs, sorted by agent |
| difference | `base`, `root`, `removed` | those that the manifest `base` lacks |

Anybody may send a page. A reporter checks the page's proof against the root on chain, so a stranger
cannot spoil an upload with a false page.
"""

import json
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, Final

from rackstream.domain.errors import Malformed, Oversized
from rackstream.domain.signing.codec import parse_digest, parse_json, parse_list, parse_uint, to_hex
from rackstream.domain.signing.merkle import merkle_root, subtrees
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.gpu_table import PAGE_GPUS, GpuTable
from rackstream.domain.types import MAX_GPUS, ClusterId, Digest, GpuId

MAX_PAGE_BYTES: Final = 8 * 1024 * 1024
"""A page's size limit, large enough for the longest UUIDs. A usual page has 1 MB."""

_START: Final = re.compile(rb'\{"clusterId":([1-9][0-9]{0,9}),"gpus":\[\n')
_END: Final = b"\n]}"


def _depth(gpus: int) -> int:
    """Return the first depth of the Merkle tree at which the GPUs of each subtree fit one page."""
    return (max(gpus - 1, 0) // PAGE_GPUS).bit_length()


MAX_DEPTH: Final = _depth(MAX_GPUS)


@dataclass(frozen=True)
class ProvenPage:
    """One page of a large manifest, with a Merkle proof. `node` is the Merkle root of the page's
    GPUs, and `proof` leads from it to the manifest's root."""

    cluster_id: ClusterId
    gpus: GpuTable
    node: Digest
    proof: list[Digest]

    @classmethod
    def parse(cls, body: bytes) -> ProvenPage:
        """Parse a page. The caller verifies its proof. Raises InvalidInput."""
        fields, gpus = _message(body)
        proof = _digests(fields, "proof", MAX_DEPTH)
        return cls(gpus.cluster_id, GpuTable.of(gpus), merkle_root(gpu.leaf for gpu in gpus), proof)


def proven_pages(gpus: GpuSet) -> Iterator[bytes]:
    """Split a manifest into pages with proofs, for submission."""
    by_leaf = {gpu.leaf: gpu for gpu in gpus}
    for leaves, proof in subtrees(by_leaf, _depth(len(gpus))):
        page = (by_leaf[leaf] for leaf in leaves)
        yield _body(gpus.cluster_id, page, proof=[to_hex(node) for node in proof])


def served_page(cluster_id: ClusterId, table: GpuTable, page: int) -> bytes:
    return _body(cluster_id, table.page(page), pages=table.pages)


def parse_served_page(body: bytes) -> tuple[GpuTable, int]:
    """Parse a reporter's manifest page into its GPUs and the page count. Raises InvalidInput.

    A reporter of an earlier release answers with its whole manifest, which counts as one page.
    """
    fields = parse_json(body, "manifest")
    gpus = GpuSet.from_json(fields)
    pages = parse_uint(fields.get("pages", 1), "pages", 2**MAX_DEPTH)
    if pages > 1 and len(gpus) > PAGE_GPUS:
        raise Oversized("GPUs in a page of the manifest", len(gpus), PAGE_GPUS)
    return GpuTable.of(gpus), pages


def streamed(cluster_id: ClusterId, table: GpuTable) -> Iterator[bytes]:
    """Stream a whole manifest as one JSON document, one page per line."""
    yield b'{"clusterId":%d,"gpus":[\n' % cluster_id
    for page in range(table.pages):
        gpus = _json([gpu.to_json() for gpu in table.page(page)])[1:-1]
        yield (b",\n" if page else b"") + gpus
    yield _END


def whole(cluster_id: ClusterId, table: GpuTable) -> bytes:
    return b"".join(streamed(cluster_id, table))


def parse_whole(manifest: bytes) -> tuple[ClusterId, GpuTable]:
    """Parse a whole manifest. If `streamed` wrote it, it is parsed page by page, to save memory.

    Raises InvalidInput. To detect a GPU that appears in two pages, call `GpuTable.checked_root`.
    """
    start = _START.match(manifest)
    if start and manifest.endswith(_END):
        # Other valid JSON can begin and end alike, but break its lines elsewhere. The general
        # parser below reads that, and reports any real error.
        with suppress(Malformed):
            cluster_id = ClusterId(int(start[1]))
            return cluster_id, GpuTable.merged(_parse_lines(manifest, start.end(), cluster_id))
    gpus = GpuSet.from_manifest(manifest)
    return gpus.cluster_id, GpuTable.of(gpus)


def _parse_lines(manifest: bytes, position: int, cluster_id: ClusterId) -> list[GpuTable]:
    """Parse each line from `position` on as one page."""
    separator = b",\n"
    end = len(manifest) - len(_END)
    pages = []
    while position < end:
        found = manifest.find(separator, position, end)
        line_end = end if found < 0 else found
        listed = parse_json(b"[%b]" % manifest[position:line_end], "manifest")
        pages.append(GpuTable.of(GpuSet.from_json({"clusterId": cluster_id, "gpus": listed})))
        position = line_end + len(separator)
    return pages


@dataclass(frozen=True)
class Difference:
    """The change from the manifest with Merkle root `base` to the manifest with `root`. A GPU whose
    entry changed is in both `removed` and `added`."""

    cluster_id: ClusterId
    base: Digest
    root: Digest
    removed: list[GpuId]
    added: list[GpuRecord]

    @classmethod
    def between(cls, earlier: GpuSet, gpus: GpuSet) -> Difference:
        removed = [gpu.gpu_id for gpu in earlier if gpus.get(gpu.gpu_id) != gpu]
        added = [gpu for gpu in gpus if earlier.get(gpu.gpu_id) != gpu]
        return cls(gpus.cluster_id, earlier.root, gpus.root, removed, added)

    @classmethod
    def parse(cls, body: bytes) -> Difference:
        """Parse the difference between two manifests. Raises InvalidInput."""
        fields, added = _message(body)
        base, root = (parse_digest(fields.get(key), key) for key in ("base", "root"))
        removed = [GpuId(gpu_id) for gpu_id in _digests(fields, "removed", PAGE_GPUS)]
        return cls(added.cluster_id, base, root, removed, list(added))

    def to_json(self) -> bytes:
        base, root, *removed = map(to_hex, (self.base, self.root, *self.removed))
        return _body(self.cluster_id, self.added, base=base, root=root, removed=removed)


def _message(body: bytes) -> tuple[Mapping[str, Any], GpuSet]:
    fields = parse_json(body, "manifest")
    listed = fields.get("gpus") if isinstance(fields, Mapping) else None
    if isinstance(listed, list) and len(listed) > PAGE_GPUS:
        raise Oversized("GPUs in a page of the manifest", len(listed), PAGE_GPUS)
    return fields, GpuSet.from_json(fields)


def _digests(fields: Mapping[str, Any], key: str, limit: int) -> list[Digest]:
    listed = parse_list(fields.get(key), key)
    if len(listed) > limit:
        raise Oversized(f"entries in the field {key}", len(listed), limit)
    return [parse_digest(entry, key) for entry in listed]


def _body(cluster_id: ClusterId, gpus: Iterable[GpuRecord], **more: object) -> bytes:
    return _json({"clusterId": cluster_id, **more, "gpus": [gpu.to_json() for gpu in gpus]})


def _json(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode()
