"""Reads a gateway's account, models, receipts and statements for the web pages."""

from __future__ import annotations

import asyncio
from dataclasses import dataclass
from typing import Final
from urllib.parse import quote

import httpx
from pydantic import BaseModel, Field, ValidationError

from rackstream.domain.payments.receipts import parse_receipt_id
from rackstream.domain.signing.codec import parse_address
from rackstream.errors import GatewayUnavailable, InvalidInput, NotFound, reason_of
from rackstream.kit.caches import Cache
from rackstream.redaction import host_of
from rackstream.types import Address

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
        return self.kind != "embedding" and any(cluster.is_live for cluster in self.clusters)


class _Models(BaseModel):
    data: list[ListedModel]


class _Readiness(BaseModel):
    gateway: str


@dataclass(frozen=True, slots=True)
class Catalogue:
    """A gateway's payment account, and the models that it sells."""

    account: Address
    models: list[ListedModel]


class GatewayReader:
    """An HTTP client for a gateway's models and receipts. Methods raise GatewayUnavailable."""

    def __init__(self, url: str) -> None:
        self.url = url.rstrip("/")
        self._http = httpx.AsyncClient(base_url=self.url, timeout=_TIMEOUT_SECONDS)
        self._catalogue = Cache(self._read_catalogue, _CATALOGUE_SECONDS)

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

    async def get(self, path: str, also: int = httpx.codes.OK) -> bytes | None:
        """GET `path` and return the body, or None for 404. Accepts status 200 and status `also`."""
        body = bytearray()
        try:
            async with asyncio.timeout(_TIMEOUT_SECONDS), self._http.stream("GET", path) as answer:
                if answer.status_code == httpx.codes.NOT_FOUND:
                    return None
                if answer.status_code not in (httpx.codes.OK, also):
                    raise self._unavailable(f"status {answer.status_code}")
                async for part in answer.aiter_bytes():
                    body += part
                    if len(body) > _MAX_ANSWER_BYTES:
                        raise self._unavailable(f"more than {_MAX_ANSWER_BYTES:,} bytes")
        except (httpx.HTTPError, TimeoutError) as error:
            raise self._unavailable(reason_of(error)) from error
        return bytes(body)

    async def _read_catalogue(self) -> Catalogue:
        # A gateway that is not ready still names its account.
        readiness, models = await asyncio.gather(
            self.get("/readyz", httpx.codes.SERVICE_UNAVAILABLE), self.get("/v1/models")
        )
        try:
            account = _Readiness.model_validate_json(readiness or b"").gateway
            listed = _Models.model_validate_json(models or b"").data
            return Catalogue(parse_address(account, "gateway"), listed)
        except (ValidationError, InvalidInput) as error:
            raise self._unavailable("its answer is not that of a gateway") from error

    def _unavailable(self, reason: str) -> GatewayUnavailable:
        return GatewayUnavailable(host_of(self.url), reason)
