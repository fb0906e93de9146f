"""Submits a cluster's GPU manifest to a reporter, which checks it and relays it to its peers."""

import json
import time
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import httpx

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.config import read_json
from rackstream.base.http.body_limit import BULK_MAX_BYTES
from rackstream.base.http.limited import LimitedClient
from rackstream.domain.errors import (
    Incoherent,
    InvalidInput,
    PeerUnavailable,
    UnknownCluster,
    reason_of,
)
from rackstream.domain.redaction import host_of
from rackstream.domain.signing.codec import parse_object
from rackstream.domain.telemetry.gpu_set import MAX_MANIFEST_BYTES, GpuRecord, GpuSet
from rackstream.domain.telemetry.gpu_table import PAGE_GPUS
from rackstream.domain.telemetry.manifest_pages import Difference, parse_served_page, proven_pages
from rackstream.domain.types import ClusterId

_PATIENCE_SECONDS: Final = 60.0
_RETRY_SECONDS: Final = 1.0
# The reporter answers the last page only after computing the root of up to a million GPUs.
_TIMEOUT: Final = httpx.Timeout(30, read=120)

# These statuses are retried: the reporter is starting, or has not seen the new cluster yet.
_TEMPORARY: Final = frozenset({httpx.codes.NOT_FOUND, httpx.codes.SERVICE_UNAVAILABLE})


def submit(
    url: str,
    gpus: GpuSet,
    patience_seconds: float = _PATIENCE_SECONDS,
    *,
    earlier: GpuSet | None = None,
) -> None:
    """Submit a manifest to the reporter at `url`, and wait until it is stored.

    If the reporter has the `earlier` manifest, only the difference is sent. Raises InvalidInput if
    the reporter refuses the manifest, for example because its root is not on chain. Raises
    PeerUnavailable if the reporter does not answer in time.
    """
    deadline = None
    while True:
        answer = _send(url, gpus, earlier)
        if answer.is_success and _fields(answer).get("isStored", True):
            return
        deadline = deadline or time.monotonic() + patience_seconds
        # A reporter that restarts during an upload accepts the last page, but lacks the first.
        if not answer.is_success and answer.status_code not in _TEMPORARY:
            raise InvalidInput(
                f"the reporter at {host_of(url)} refused the GPU manifest: {_detail(answer)}",
                value=host_of(url),
            )
        if time.monotonic() >= deadline:
            raise PeerUnavailable(host_of(url), _detail(answer))
        time.sleep(_RETRY_SECONDS)


def _send(url: str, gpus: GpuSet, earlier: GpuSet | None) -> httpx.Response:
    """Send the manifest, trying the most compact form first. Returns the last answer."""
    path = f"/v1/clusters/{gpus.cluster_id}/gpus"
    with LimitedClient(max_bytes=BULK_MAX_BYTES) as client:
        if earlier is not None:
            difference = Difference.between(earlier, gpus)
            if max(len(difference.removed), len(difference.added)) <= PAGE_GPUS:
                answer = _request(client, "POST", url, f"{path}/difference", difference.to_json())
                if answer.is_success:
                    return answer
        if len(gpus) > PAGE_GPUS:
            for page in proven_pages(gpus):
                answer = _request(client, "POST", url, f"{path}/pages", page)
                if not answer.is_success or _fields(answer).get("isStored"):
                    break
            if not _lacks_route(answer):
                return answer
        return _request(client, "PUT", url, path, gpus.to_manifest().encode())


def _lacks_route(answer: httpx.Response) -> bool:
    """Whether the answer shows that the reporter is too old to have the route."""
    is_not_found = answer.status_code == httpx.codes.NOT_FOUND
    return is_not_found and _fields(answer).get("code") != UnknownCluster.code


def submit_to_any(urls: Sequence[str], gpus: GpuSet) -> None:
    """Submit a manifest to the first reporter that answers. Raises as `submit` does."""
    for url in urls[:-1]:
        with suppress(PeerUnavailable):
            return submit(url, gpus)
    return submit(urls[-1], gpus)


def is_submitted(url: str, cluster_id: int) -> bool:
    """Whether the reporter at `url` has the cluster's GPU manifest. Raises PeerUnavailable."""
    with LimitedClient(max_bytes=BULK_MAX_BYTES) as client:
        answer = _request(client, "GET", url, f"/v1/clusters/{cluster_id}")
    if not answer.is_success:
        raise PeerUnavailable(host_of(url), _detail(answer))
    return _fields(answer).get("gpusKnown") is not None


def download(url: str, cluster_id: int, epoch: int) -> GpuSet:
    """Download a cluster's GPU manifest for an epoch from a reporter. Raises PeerUnavailable."""
    gpus: list[GpuRecord] = []
    page = 0
    pages = 1
    with LimitedClient(max_bytes=BULK_MAX_BYTES) as client:
        while page < pages:
            path = f"/v1/clusters/{cluster_id}/gpus?epoch={epoch}&page={page}"
            answer = _request(client, "GET", url, path)
            if not answer.is_success:
                raise PeerUnavailable(host_of(url), _detail(answer))
            table, pages = parse_served_page(answer.content)
            gpus += table.records(0, len(table))
            page += 1
    return GpuSet(ClusterId(cluster_id), gpus)


def download_from_any(
    urls: Sequence[str], cluster_id: int, epoch: int, root: bytes
) -> GpuSet | None:
    """Download an epoch's manifest from the first reporter that has the one with `root`."""
    for url in urls:
        with suppress(PeerUnavailable, InvalidInput):
            if (gpus := download(url, cluster_id, epoch)).root == root:
                return gpus
    return None


def read(path: Path, cluster_id: int) -> GpuSet:
    """Read a GPU manifest file. Raises InvalidInput if it is malformed or for another cluster."""
    gpus = GpuSet.from_json(read_json(path, MAX_MANIFEST_BYTES))
    if gpus.cluster_id != cluster_id:
        raise Incoherent(
            f"{path} is the manifest of cluster {gpus.cluster_id}, not {cluster_id}",
            value=gpus.cluster_id,
            limit=cluster_id,
        )
    return gpus


def read_models(path: Path) -> dict[str, str]:
    """Read the GPUs' model names by UUID. A file may have them, but they are not registered."""
    models = parse_object(read_json(path, MAX_MANIFEST_BYTES), "manifest").get("models", {})
    return {uuid: str(name) for uuid, name in parse_object(models, "models").items()}


def write(path: Path, gpus: GpuSet, models: Mapping[str, str] | None = None) -> None:
    """Write a GPU manifest to a file atomically, with the `models` of its GPUs."""
    content = gpus.to_json()
    if models and (known := {gpu.uuid: models[gpu.uuid] for gpu in gpus if gpu.uuid in models}):
        content["models"] = known
    text = json.dumps(content, indent=1, ensure_ascii=False) + "\n"
    write_atomically(path.resolve(), text.encode(), mode=None)


def require(url: str, cluster_id: int) -> None:
    """Raise InvalidInput unless the reporter at `url` has the cluster's GPU manifest."""
    if not is_submitted(url, cluster_id):
        raise InvalidInput(
            f"the reporter at {host_of(url)} does not have the GPU manifest of cluster"
            f" {cluster_id}: add --gpus gpus.json",
            value=cluster_id,
        )


def _request(
    client: httpx.Client, method: str, url: str, path: str, content: bytes | None = None
) -> httpx.Response:
    try:
        return client.request(
            method,
            url.rstrip("/") + path,
            content=content,
            headers={"Content-Type": "application/json"},
            timeout=_TIMEOUT,
        )
    except (httpx.HTTPError, httpx.InvalidURL) as error:
        raise PeerUnavailable(host_of(url) or url, reason_of(error)) from error


def _detail(answer: httpx.Response) -> str:
    return str(_fields(answer).get("detail", f"HTTP {answer.status_code}"))


def _fields(answer: httpx.Response) -> dict[str, Any]:
    try:
        content = answer.json()
    except ValueError:
        return {}
    return content if isinstance(content, dict) else {}
