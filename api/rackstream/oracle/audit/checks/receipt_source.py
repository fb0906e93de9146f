"""Reads published batches of receipts, and receipts that payers have kept.

Batches come from gateways or from a folder. Receipts come only from the folder. Every JSON file in
the folder or its subfolders is read. Each must hold one of these responses, or a list of them:

    a batch      GET /v1/batches/{id} of a gateway
    a receipt    GET /v1/receipts/{id}; only the payer knows its id
    receipts     GET /v1/receipts with the payer's API key

The audit checks each Merkle root against the chain, and each signature against the gateway's key.
"""

import asyncio
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from http import HTTPStatus
from pathlib import Path
from typing import Any, Final

import httpx

from rackstream.base.files.config import read_json
from rackstream.base.files.presence import is_dir
from rackstream.base.http.body_limit import BULK_MAX_BYTES
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.domain.errors import InvalidInput, Malformed, NotFound, RackstreamError, reason_of
from rackstream.domain.payments.gateway_account import ACCOUNT_PATHS, account_in
from rackstream.domain.payments.published_batches import PublishedBatch
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.payments.urls import root_url
from rackstream.domain.redaction import host_of
from rackstream.domain.revenue.payment_trace import ProvenReceipt
from rackstream.domain.signing.codec import parse_digest, parse_json, to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.types import Address, Digest
from rackstream.oracle.audit.checks.charges import KeyChannel, KnownReceipt
from rackstream.oracle.audit.checks.download_errors import describe_failure

_TIMEOUT_SECONDS: Final = 30.0

# Gateways limit the rate of unpaid requests.
_TRIES: Final = 30
_PAUSE_SECONDS: Final = 1.0

_NOT_GIVEN: Final = "the audit was not given the batch of receipts with this Merkle root"

_MAX_FILE_BYTES = 1_000_000_000


@dataclass(frozen=True, slots=True)
class FaultyReceipt:
    """A receipt that failed verification. `name` is its file, and `leaf` is its claimed hash."""

    name: str
    leaf: Digest | None
    fault: str


class ReceiptSource:
    """Supplies an audit with batches and receipts, from files or from the URLs in `gateways`.
    `domain` is the EIP-712 domain of receipts (`gateway_domain`)."""

    def __init__(self, domain: Eip712Domain, gateways: Sequence[str] = ()) -> None:
        self._domain = domain
        self.urls = [root_url(url) for url in gateways]
        self._gateways: dict[Address, str] | None = None
        self._silent: list[str] = []
        self._client = AsyncLimitedClient(max_bytes=BULK_MAX_BYTES, timeout=_TIMEOUT_SECONDS)
        self._batches: dict[tuple[Address, Digest], PublishedBatch] = {}
        self.receipts: dict[Digest, KnownReceipt] = {}
        self.listed_until: dict[KeyChannel, int] = {}
        """The Unix time of each channel's newest receipt, if its list of receipts is complete."""
        self.faulty: list[FaultyReceipt] = []

    async def close(self) -> None:
        await self._client.aclose()

    async def batch(self, gateway: Address, root: Digest) -> PublishedBatch:
        """Return a gateway's published batch with this Merkle root, from the files or the gateway.

        Raises NotFound if neither has the batch. Raises InvalidInput if the gateway's answer is not
        a batch.
        """
        known = self._batches.get((gateway, root))
        if known is not None:
            return known
        if self._gateways is None:
            self._gateways = {}
            for url in self.urls:
                await self._find_address(url, self._gateways)
        url = self._gateways.get(gateway, "")
        if not url:
            raise NotFound("; ".join([*self._silent, _NOT_GIVEN]), value=gateway)
        return PublishedBatch.from_json(await self.download(f"{url}/v1/batches/{to_hex(root)}"))

    async def download(self, url: str) -> Any:
        """Fetch a gateway's JSON. Raises NotFound on failure, InvalidInput for malformed JSON."""
        try:
            response = await self._get(url)
        except httpx.HTTPError as error:
            host = host_of(url)
            raise NotFound(f"{host}: {describe_failure(error)}", value=host) from error
        return parse_json(response.content, "answer")

    async def _get(self, url: str) -> httpx.Response:
        """Fetch a URL, and retry while the gateway rate-limits the requests. Raises HTTPError."""
        for _ in range(_TRIES):
            response = await self._client.get(url)
            if response.status_code != HTTPStatus.TOO_MANY_REQUESTS:
                break
            await asyncio.sleep(_PAUSE_SECONDS)
        return response.raise_for_status()

    async def _find_address(self, url: str, found: dict[Address, str]) -> None:
        """Ask the gateway at `url` for its account, and set `found[account]` to `url`."""
        reason = "no response contains the gateway's address"
        for path in ACCOUNT_PATHS:
            try:
                answer = await self._get(url + path)
            except httpx.HTTPStatusError as error:
                # `/readyz` names the account even if the gateway is not ready.
                answer = error.response
                if answer.status_code != HTTPStatus.NOT_FOUND:
                    reason = reason_of(error)
            except httpx.HTTPError as error:
                reason = reason_of(error)
                break
            if account := account_in(answer.content):
                found[account] = url
                return
        self._silent.append(f"{host_of(url)}: {reason}")

    def add_batch(self, batch: PublishedBatch) -> None:
        """Add a batch. If two batches share a gateway and a root, keep the one with leaves."""
        key = batch.summary.gateway, batch.summary.root
        if batch.leaves or key not in self._batches:
            self._batches[key] = batch

    def add_folder(self, folder: Path) -> None:
        """Add all JSON files in a folder. Receipts with a wrong signature are listed in `faulty`.
        Raises InvalidInput if the folder is missing, or a file holds neither batches nor
        receipts."""
        if not is_dir(folder):
            raise Malformed("receipts", str(folder), "a folder")
        newest = dict[KeyChannel, int]()
        complete = set[KeyChannel]()
        for path in sorted(folder.rglob("*.json")):
            entries, is_last_page = _entries(path)
            for number, entry in enumerate(entries):
                name = str(path.relative_to(folder)) + (f", number {number + 1}" if number else "")
                try:
                    receipt = self._add(entry, name)
                except InvalidInput as error:
                    raise InvalidInput(f"{path}: {error.message}", value=error.value) from error
                if receipt is None:
                    continue
                channel = KeyChannel.of(receipt.payer, receipt.key, receipt.gateway)
                newest[channel] = max(newest.get(channel, 0), receipt.served_at)
                if is_last_page:
                    complete.add(channel)
        self.listed_until = {channel: newest[channel] for channel in complete}

    def _add(self, entry: Mapping[str, Any], name: str) -> Receipt | None:
        """Add a batch or a receipt. Returns the receipt if it is valid."""
        if "leaves" in entry:
            self.add_batch(PublishedBatch.from_json(entry))
            return None
        claimed = None if entry.get("leaf") is None else parse_digest(entry["leaf"], "leaf")
        try:
            proven = ProvenReceipt.from_json(entry)
            proven.verify(self._domain)
        except RackstreamError as error:
            self.faulty.append(FaultyReceipt(name, claimed, error.message))
            return None
        receipt = proven.receipt
        self.receipts[receipt.message(self._domain).struct_hash] = KnownReceipt(
            id=receipt.id,
            gateway=receipt.gateway,
            payer=receipt.payer,
            key=receipt.key,
            charge_usd6=receipt.charge_usd6,
            root=proven.root,
            cluster_id=receipt.cluster_id,
            served_at=receipt.served_at,
        )
        return receipt


def _entries(path: Path) -> tuple[Sequence[Mapping[str, Any]], bool]:
    """The batches and receipts in a file, and whether it is the last page of a list of receipts."""
    content = read_json(path, _MAX_FILE_BYTES)
    is_last_page = False
    if isinstance(content, Mapping) and isinstance(content.get("receipts"), list):
        is_last_page = "next" in content and content["next"] is None
        content = content["receipts"]
    entries = content if isinstance(content, list) else [content]
    for entry in entries:
        if not isinstance(entry, Mapping) or not {"leaves", "receipt"} & entry.keys():
            raise Malformed(str(path), entry, "a published batch or a receipt")
    return entries, is_last_page
