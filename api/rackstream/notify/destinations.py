"""Delivers messages through Apprise, and calls heartbeat URLs. No URL is printed or stored."""

from __future__ import annotations

import logging
from collections.abc import Iterable
from hashlib import sha256
from typing import Final

import httpx

from rackstream.errors import InvalidInput
from rackstream.redaction import redacted
from rackstream.tls import tls_context

_TIMEOUT_SECONDS: Final = 30
_MAX_CHARACTERS: Final = 1_800
"""Discord refuses a message of more than 2,000 characters."""

_NO_MARKUP: Final = str.maketrans("<>@", "‹›＠")
"""Chat services find links and mentions even in plain text, such as <!channel> and @everyone."""


class Destination:
    """An Apprise URL. `name` identifies it for people, and `id` in files. Raises InvalidInput."""

    def __init__(self, url: str, number: int) -> None:
        from apprise import Apprise, AppriseAsset

        # Apprise's log quotes URLs.
        logging.getLogger("apprise").disabled = True
        # By default, messages link to images on Apprise's site.
        asset = AppriseAsset(
            app_id="Rackstream", app_desc="Rackstream", image_url_mask="", image_url_logo=""
        )
        service = Apprise.instantiate(url.strip(), asset=asset)
        if service is None:
            raise InvalidInput(
                f"notification URL {number} is not valid. `rackstream watch --help` has examples."
                " A webhook's URL begins with jsons instead of https"
            )
        self.id = sha256(url.strip().encode()).hexdigest()[:12]
        self.name = f"notification URL {number} ({service.service_name})"
        self._apprise = Apprise(service, asset=asset)

    def send(self, title: str, text: str, tone: str) -> bool:
        """Send a message, and return whether the service accepted it. This blocks."""
        result = self._apprise.notify(
            title=_plain(title),
            body="\n".join(map(_plain, text.splitlines()))[:_MAX_CHARACTERS],
            notify_type=tone,
            body_format="text",
            timeout=_TIMEOUT_SECONDS,
        )
        return bool(result)


def destinations_of(urls: Iterable[str]) -> list[Destination]:
    return [Destination(url, number) for number, url in enumerate(urls, start=1)]


def parse_heartbeat(url: object) -> str:
    if not (isinstance(url, str) and url.startswith(("http://", "https://"))):
        raise InvalidInput("the heartbeat must be an HTTP or HTTPS URL")
    return url


async def beat(url: str) -> bool:
    """Call a heartbeat URL, and return whether it answered with success."""
    try:
        async with httpx.AsyncClient(verify=tls_context(), follow_redirects=True) as http:
            return (await http.get(url)).is_success
    except (httpx.HTTPError, httpx.InvalidURL):
        return False


def _plain(line: str) -> str:
    safe = redacted(line).translate(_NO_MARKUP)
    return "".join(character if character.isprintable() else " " for character in safe)
