"""Finds the URLs of a platform's services in the "platform file", which its web server publishes.

That file is the deployment record plus a list `services`. Each entry is an announcement: a URL that
the service has signed. The web server is not trusted:

1. An announcement is valid only while its signer has the matching role on chain. The signer must be
   a reporter, a KYC provider or, for a gateway, the operator of the gateway's cluster. A party's
   name needs only its signature.
2. Valid announcements are cached, and are replaced only by announcements with a higher number. So
   the server cannot hide or roll back an announcement that a client has already seen.
"""

import asyncio
import json
from collections.abc import Awaitable, Callable, Iterable, Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

import httpx
import structlog
from platformdirs import user_data_path

from rackstream.base.concurrency import map_concurrently
from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.ownership import acted_for, make_folder
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import Authority, MetricsOracle
from rackstream.chain.record.downloads import download, require_safe
from rackstream.chain.roles import KYC_PROVIDER_ROLE
from rackstream.domain.errors import (
    BadSignature,
    InvalidInput,
    NotAuthorised,
    Oversized,
    PeerUnavailable,
    RackstreamError,
    reason_of,
)
from rackstream.domain.redaction import host_of
from rackstream.domain.signing.announcements import Announcement, Service
from rackstream.domain.signing.codec import parse_json, parse_list, parse_object
from rackstream.domain.signing.eip712 import TypedMessage
from rackstream.domain.signing.signatures import require_signer
from rackstream.domain.types import Address

_log = structlog.get_logger(__name__)

PLATFORM_FILE_PATH: Final = "/platform.json"

MAX_ENTRIES: Final = 1_000
"""The maximum number of announcements for each kind of service."""

MAX_PARTIES: Final = 20
"""The maximum number of names for one cluster, whose issuer can appoint any number of officers."""

POLL_SECONDS: Final = 60.0
_INCOMPLETE_SECONDS: Final = 10.0
"""The seconds between refreshes while any reporter's URL is unknown."""

_PARALLEL: Final = 4


def file_url(url: str) -> str:
    """Return the platform file's URL. If `url` has no path, the standard path is appended."""
    if urlsplit(url).path.strip("/"):
        return url
    return url.rstrip("/") + PLATFORM_FILE_PATH


def path_of(chain_id: int, oracle: Address) -> Path:
    """Return the file in which this user keeps a platform's announcements. Root uses that of the
    user for whom it acts, whose pages publish them."""
    folder = user_data_path("rackstream")
    owner = acted_for()
    if owner and owner.home and folder.is_relative_to(Path.home()):
        folder = owner.home / folder.relative_to(Path.home())
    return folder / "services" / f"{chain_id}-{oracle}.json"


class Directory:
    """Discovers and verifies the URLs of a platform's services, and caches them on disk.

    `members` are the reporters' signing addresses. `reporter_urls` lists the reporters' URLs, at
    first from the cache. `refresh` updates that list in place, so callers can keep a reference.
    """

    def __init__(self, client: ChainClient, oracle: Address, url: str | None = None) -> None:
        self._client = client
        self._oracle = MetricsOracle(client, oracle)
        self.url = file_url(url) if url else url
        self._path = path_of(client.chain_id, oracle)
        self._known: dict[object, Announcement] = {}
        self._published: list[Announcement] = []
        self.failure: str | None = None
        """The error of the last download of the platform file, or None if it worked."""
        self.members: Sequence[Address] = ()
        self.reporters = {entry.signer: entry.url for entry in self.stored("reporter")}
        self.reporter_urls = list(dict.fromkeys(self.reporters.values()))

    def stored(self, service: Service | None = None) -> list[Announcement]:
        """Return the cached announcements. Their signers' roles are not checked again."""
        with suppress(OSError, InvalidInput):
            self._keep(self._parse(self._path.read_bytes()))
        return [entry for entry in self._known.values() if service in (None, entry.service)]

    async def current(self, service: Service) -> list[Announcement]:
        """Read the platform file, and return the announcements that are valid now.

        If the server does not answer, the stored ones are used. Raises the chain's errors.
        """
        try:
            await self._download()
            self.failure = None
        except PeerUnavailable as error:
            self.failure = error.message
        new = [
            entry for entry in self._published if entry.service == service and self._is_new(entry)
        ]
        signed = [entry for entry in new[:MAX_ENTRIES] if self._is_signed(entry)]
        valid = await self._with_role(service, [*self.stored(service), *signed])
        if any(map(self._is_new, valid)):
            self._store(valid)
        return [entry for entry in valid if self._known[entry.subject] == entry]

    async def accept(self, announcement: Announcement) -> None:
        """Verify an announcement and store it, unless a newer one is stored. Raises BadSignature,
        NotAuthorised or Oversized."""
        service = announcement.service
        signer = announcement.signer
        if not self._is_signed(announcement):
            raise BadSignature(
                f"the announcement's signature is invalid: {signer} has not signed it for this"
                f" platform",
                value=signer,
            )
        if not await self._with_role(service, [announcement]):
            roles = {"reporter": "a reporter", "gateway": "the cluster's operator"}
            role = roles.get(service, "a KYC provider")
            raise NotAuthorised(
                f"{signer} may not announce this {service} URL: it is not registered on chain as"
                f" {role}",
                value=signer,
            )
        if len(self.stored(service)) >= MAX_ENTRIES and announcement.subject not in self._known:
            raise Oversized(
                f"{service} URLs published on this platform", MAX_ENTRIES + 1, MAX_ENTRIES
            )
        if service == "party":
            self._require_room(announcement)
        self._store([announcement])

    def _require_room(self, party: Announcement) -> None:
        others = [entry for entry in self.stored("party") if entry.signer != party.signer]
        in_cluster = [entry for entry in others if entry.cluster_id == party.cluster_id]
        if len(in_cluster) >= MAX_PARTIES:
            raise Oversized(
                f"parties with a published name for cluster {party.cluster_id}",
                MAX_PARTIES + 1,
                MAX_PARTIES,
            )

    async def announce(
        self, wanted: Announcement, sign: Callable[[TypedMessage], Awaitable[bytes]]
    ) -> Announcement:
        """Sign, store and return `wanted`. If the stored announcement says the same, return that
        one instead. The caller must set `wanted.number` to the current Unix time."""
        await self.current(wanted.service)
        known = self._known.get(wanted.subject)
        if known and known.content == wanted.content:
            return known
        min_number = known.number + 1 if known else 0
        wanted = replace(wanted, number=max(wanted.number, min_number))
        signed = replace(wanted, signature=await sign(self._message(wanted)))
        await self.accept(signed)
        return signed

    async def publish(self, announcement: Announcement) -> None:
        """Upload an announcement, unless the server already lists it. Raises PeerUnavailable."""
        if self.url is None or announcement in self._published:
            return
        try:
            require_safe(httpx.Request("POST", self.url))
            async with AsyncLimitedClient() as http:
                answer = await http.post(self.url, json=announcement.to_json())
        except httpx.HTTPError as error:
            raise _not_published(self.url, reason_of(error)) from error
        if not answer.is_success:
            raise _not_published(self.url, _refusal_in(answer))

    async def refresh(self) -> None:
        """Update `reporters` and `reporter_urls`. Raises the chain's errors."""
        self.reporters = {entry.signer: entry.url for entry in await self.current("reporter")}
        self.reporter_urls[:] = dict.fromkeys(self.reporters.values())

    async def follow(self, after: Callable[[], Awaitable[None]] | None = None) -> None:
        """Refresh repeatedly until cancelled, and call `after` after each refresh."""
        while True:
            try:
                await self.refresh()
                if after is not None:
                    await after()
            except RackstreamError as error:
                _log.warning("the reporters' URLs are not updated", reason=error.message)
            is_complete = self.members and len(self.reporters) == len(self.members)
            await asyncio.sleep(POLL_SECONDS if is_complete else _INCOMPLETE_SECONDS)

    async def _download(self) -> None:
        if self.url is None:
            return
        self._published = []
        try:
            self._published = self._parse(await asyncio.to_thread(download, self.url))
        except (httpx.HTTPError, httpx.InvalidURL, RackstreamError) as error:
            raise PeerUnavailable(host_of(self.url), reason_of(error)) from error

    def _parse(self, content: bytes) -> list[Announcement]:
        """Parse a platform file. Skip entries that cannot be parsed, such as a later release's."""
        document = parse_object(parse_json(content, "the platform file"), "the platform file")
        found = []
        for entry in parse_list(document.get("services", []), "services")[: 4 * MAX_ENTRIES]:
            with suppress(InvalidInput):
                found.append(Announcement.from_json(entry, self._client.chain_id))
        return found

    async def _with_role(self, service: Service, entries: list[Announcement]) -> list[Announcement]:
        """Select the announcements whose signer has the service's role on chain."""
        if service == "party":
            return entries
        if service == "reporter":
            self.members = await self._oracle.reporters()
            return [entry for entry in entries if entry.signer in self.members]
        if not entries:
            return []
        authority = Authority(self._client, await self._oracle.read("authority"))

        async def has_role(entry: Announcement) -> bool:
            if service == "gateway":
                return await authority.is_operator(entry.signer, entry.cluster_id)
            return await authority.has_role(KYC_PROVIDER_ROLE, entry.signer)

        answers = await map_concurrently(has_role, entries, _PARALLEL)
        return [entry for entry, is_valid in zip(entries, answers, strict=True) if is_valid]

    def _message(self, announcement: Announcement) -> TypedMessage:
        return announcement.message(self._client.chain_id, self._oracle.address)

    def _is_signed(self, entry: Announcement) -> bool:
        try:
            require_signer(self._message(entry).digest, entry.signature, entry.signer)
        except BadSignature:
            return False
        return True

    def _is_new(self, entry: Announcement) -> bool:
        return entry.subject not in self._known or entry.number > self._known[entry.subject].number

    def _keep(self, announcements: Iterable[Announcement]) -> None:
        for entry in filter(self._is_new, announcements):
            self._known[entry.subject] = entry

    def _store(self, announcements: Iterable[Announcement]) -> None:
        self._keep(announcements)
        text = json.dumps({"services": [entry.to_json() for entry in self.stored()]})
        try:
            make_folder(self._path.parent)
            write_atomically(self._path, text.encode(), 0o600)
        except OSError as error:
            _log.warning("the platform's URLs are kept in memory only", reason=str(error))


def _refusal_in(answer: httpx.Response) -> str:
    reason = f"HTTP {answer.status_code}"
    with suppress(InvalidInput, KeyError):
        problem = parse_object(parse_json(answer.content, "answer"), "answer")
        reason += f", {str(problem['detail'])[:300]!r}"
    if answer.status_code == httpx.codes.FORBIDDEN:
        reason += ". If you were appointed just now, try again in a minute"
    return reason


def _not_published(url: str, reason: str) -> PeerUnavailable:
    error = PeerUnavailable(host_of(url), reason)
    error.reword(f"the platform at {host_of(url)} has not published your announcement: {reason}")
    return error
