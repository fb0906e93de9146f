"""Finds the gateways on this machine, which have no public URL to announce."""

from contextlib import suppress
from pathlib import Path

from rackstream.base.files.atomic import write_atomically
from rackstream.chain.platform import Platform
from rackstream.chain.record import directory
from rackstream.kit.local_node import local_system
from rackstream.kit.processes import is_answering


def remember(platform: Platform, url: str) -> None:
    """Note the URL of the gateway of `rackstream serve`, for this user's commands."""
    path = _path(platform)
    path.parent.mkdir(parents=True, exist_ok=True)
    write_atomically(path, url.encode())


def running(platform: Platform) -> list[str]:
    """List the URLs of the gateways of `serve` and `local` that answer now."""
    urls = []
    with suppress(OSError):
        urls.append(_path(platform).read_text())
    if (local := local_system(platform)) and local.gateway:
        urls.append(local.gateway)
    return [url for url in urls if is_answering(f"{url}/livez")]


def _path(platform: Platform) -> Path:
    announcements = directory.path_of(platform.chain_id, platform.oracle.address)
    return announcements.with_suffix(".gateway")
