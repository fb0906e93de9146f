"""Collects the verified pages of a manifest until the manifest is complete.

Pages are kept only in memory. After a restart, the sender must upload all pages again.
"""

from dataclasses import dataclass, field
from typing import Final

from rackstream.domain.telemetry.gpu_table import GpuTable
from rackstream.domain.telemetry.manifest_pages import ProvenPage
from rackstream.domain.types import ClusterId, Digest

_ABANDONED_AFTER_SECONDS: Final = 3_600


@dataclass
class _Upload:
    last_page_at: int
    pages: dict[Digest, GpuTable] = field(default_factory=dict)


class Uploads:
    """Collects the pages of manifests that are being uploaded. Pages from different levels of a
    manifest's Merkle tree count as separate uploads."""

    def __init__(self) -> None:
        self._uploads: dict[tuple[ClusterId, Digest, int], _Upload] = {}

    def add(self, root: Digest, page: ProvenPage, now: int) -> list[GpuTable] | None:
        """Add a page to its upload. Return all pages once the upload is complete, else None."""
        self._uploads = {
            key: upload
            for key, upload in self._uploads.items()
            if now - upload.last_page_at < _ABANDONED_AFTER_SECONDS
        }
        key = page.cluster_id, root, len(page.proof)
        upload = self._uploads.setdefault(key, _Upload(now))
        upload.last_page_at = now
        upload.pages[page.node] = page.gpus
        pages_at_this_depth = 2 ** len(page.proof)
        if len(upload.pages) < pages_at_this_depth:
            return None
        return list(self._uploads.pop(key).pages.values())
