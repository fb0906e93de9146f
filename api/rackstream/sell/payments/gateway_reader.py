"""Reads a gateway's account, models, receipts and statements for the web pages."""

import asyncio
from dataclasses import dataclass
from typing import Final
from urllib.parse import quote

import httpx
from pydantic import BaseModel, Field, ValidationError

from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.chain.platform import Platform
from rackstream.chain.record.directory import Directory
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import GatewayUnavailable, NotFound, reason_of
from rackstream.domain.payments.gateway_account import account_in
from rackstream.domain.payments.receipts import parse_receipt_id
from rackstream.domain.redaction import host_of
from rackstream.domain.types import Address
from rackstream.kit.caches import Cache

_TIMEOUT_SECONDS: Final = 10
_CATALOGUE_SECONDS: Final = 5
_MAX_ANSWER_BYTES: Final = 16 * 1024 * 1024


class ModelPrice(BaseModel):
    """A cluster's prices for one model, in micro-dollars per million tokens."""

    cluster_id: int = Field(alias="clusterId")
    input_usd6: int = Field(alias="inputPrice", ge=0)
    output_usd6: int = Field(alias="outputPrice", ge=0)
    is_live: bool = Field(alias="isLive")


class ListedModel(BaseModel):
    id: str
    kind: str | None = None
    clusters: list[ModelPrice]

    @property
    def can_chat(self) -> bool:
        return self.kind in (None, "chat") and any(cluster.is_live for cluster in self.clusters)


class _Models(BaseModel):
    data: list[ListedModel]


@dataclass(frozen=True, slots=True)
class Catalogue:
    """A gateway's payment account, and the models that it sells."""

    account: Address
    models: list[ListedModel]


class GatewayReader:
    """An HTTP client for a gateway's models and receipts. Methods raise GatewayUnavailable.

    `url` is None while the pages have no gateway.
    """

    def __init__(self, url: str | None) -> None:
        self._http = AsyncLimitedClient(max_bytes=_MAX_ANSWER_BYTES, timeout=_TIMEOUT_SECONDS)
        self._use(url)

    def _use(self, url: str | None) -> None:
        self.url = url and url.rstrip("/")
        self._catalogue = Cache(self._read_catalogue, _CATALOGUE_SECONDS)

    async def use_published(self, directory: Directory, platform: Platform) -> None:
        """Use the published gateway of the oldest live cluster. Raises the chain's errors.

        An outage does not change the choice, because visitors' keys work at one gateway only.
        """
        published = await directory.current("gateway")
        for entry in sorted(published, key=lambda entry: (entry.cluster_id, -entry.number)):
            if (await platform.cluster(entry.cluster_id)).status is ClusterStatus.LIVE:
                self._use(entry.url)
                return
        self._use(None)

    async def close(self) -> None:
        await self._http.aclose()

    async def catalogue(self) -> Catalogue:
        return await self._catalogue.get()

    async def receipt(self, receipt_id: str) -> bytes:
        """Fetch a receipt's JSON, without verifying it. Raises Malformed or NotFound."""
        receipt_id = parse_receipt_id(receipt_id).hex()
        if (found := await self.get(f"/v1/receipts/{receipt_id}")) is None:
            raise NotFound(f"the gateway has no receipt {receipt_id}", value=receipt_id)
        return found

    async def statement(self, model: str) -> bytes | None:
        """Fetch the owner's statement for a model as unverified JSON; None if there is none."""
        return await self.get(f"/v1/models/{quote(model, safe='')}/statement")

    async def get(self, path: str) -> bytes | None:
        """GET `path` and return the body, or None for 404."""
        try:
            async with asyncio.timeout(_TIMEOUT_SECONDS):
                answer = await self._http.get(f"{self.url}{path}")
        except (httpx.HTTPError, TimeoutError) as error:
            raise self._unavailable(reason_of(error), has_answered=False) from error
        if answer.status_code == httpx.codes.NOT_FOUND:
            return None
        if answer.status_code != httpx.codes.OK:
            raise self._unavailable(f"it answered with HTTP status {answer.status_code}")
        return answer.content

    async def _read_catalogue(self) -> Catalogue:
        answer = await self.get("/v1/models") or b""
        try:
            models = _Models.model_validate_json(answer)
        except ValidationError as error:
            raise self._unavailable("its response does not look like a gateway's") from error
        if (account := account_in(answer)) is None:
            raise self._unavailable("its response lacks the gateway's account address")
        return Catalogue(account, models.data)

    def _unavailable(self, reason: str, *, has_answered: bool = True) -> GatewayUnavailable:
        return GatewayUnavailable(host_of(self.url or ""), reason, has_answered=has_answered)
