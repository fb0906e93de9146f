"""Delivers messages through Apprise, and calls heartbeat URLs. No URL is printed or stored."""

import logging
import re
from collections.abc import Iterable
from hashlib import sha256
from typing import Final

import httpx

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.base.http.tls import make_urllib3_lenient
from rackstream.domain.errors import InvalidInput
from rackstream.domain.redaction import redacted
from rackstream.host.notify.recipients import recording, track_recipients

_TIMEOUT_SECONDS: Final = 30

_NO_MARKUP: Final = str.maketrans("<>@", "‹›＠")
"""Chat services find links and mentions even in plain text, such as <!channel> and @everyone."""


class Destination:
    """An Apprise URL. `name` identifies it for people, and `id` in files. Raises InvalidInput."""

    def __init__(self, url: str, number: int) -> None:
        from apprise import Apprise, AppriseAsset, OverflowMode

        make_urllib3_lenient()
        # Apprise's log quotes URLs.
        logging.getLogger("apprise").propagate = False
        # By default, messages link to images on Apprise's site.
        asset = AppriseAsset(
            app_id="Rackstream", app_desc="Rackstream", image_url_mask="", image_url_logo=""
        )
        service = Apprise.instantiate(url.strip(), asset=asset)
        if service is None:
            raise InvalidInput(
                f"notification URL {number} is not valid. `rackstream watch --help` has examples."
                " A webhook's URL begins with jsons:// instead of https://"
            )
        if service.overflow_mode == OverflowMode.UPSTREAM:
            # Otherwise, a chat service would refuse a long message.
            service.overflow_mode = OverflowMode.SPLIT
        self.id = sha256(url.strip().encode()).hexdigest()[:12]
        self.name = f"notification URL {number} ({service.service_name})"
        track_recipients(service, self.id)
        self._apprise = Apprise(service, asset=asset)

    def send(
        self, title: str, text: str, tone: str, received_by: list[str] | None = None
    ) -> str | None:
        """Send a message. Return the reason if a recipient still lacks it. This blocks.

        `received_by` records who has the message. Pass the same list again to reach only the rest.
        """
        with recording([] if received_by is None else received_by):
            result = self._apprise.notify(
                title=_plain(title),
                body="\n".join(map(_plain, text.splitlines())),
                notify_type=tone,
                body_format="text",
                timeout=_TIMEOUT_SECONDS,
            )
        with result:
            return None if result else _reason(" ".join(entry.message for entry in result.logs()))


def _reason(log: str) -> str:
    """Explain a failure. Apprise's own words may contain parts of the URL, so none is quoted."""
    if status := re.search(r"error[=: ]+(\d{3})\b", log):
        return f"it answered with status {status[1]}"
    if re.search(r"timed? ?out", log, re.IGNORECASE):
        return "it did not answer in time"
    if re.search(r"connection|socket", log, re.IGNORECASE):
        return "the connection failed; check the host, the port and the password"
    return "it refused the message; check the token and the recipient"


def destinations_of(urls: Iterable[str]) -> list[Destination]:
    return [Destination(url, number) for number, url in enumerate(urls, start=1)]


def parse_heartbeat(url: object) -> str:
    if not (isinstance(url, str) and url.startswith(("http://", "https://"))):
        raise InvalidInput("the heartbeat must be an HTTP or HTTPS URL")
    return url


async def beat(url: str) -> bool:
    """Call a heartbeat URL, and return whether it answered with success."""
    try:
        async with AsyncLimitedClient(follow_redirects=True) as http:
            return (await http.get(url)).is_success
    except httpx.HTTPError, httpx.InvalidURL:
        return False


def _plain(line: str) -> str:
    safe = redacted(line).translate(_NO_MARKUP)
    return "".join(character if character.isprintable() else " " for character in safe)
