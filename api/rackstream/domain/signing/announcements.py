"""Defines announcements: a service's URL, signed with the on-chain key of the service's owner."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Any, Final, Literal, get_args

from rackstream.domain.signing.codec import (
    parse_address,
    parse_hex,
    parse_object,
    parse_uint,
    to_hex,
)
from rackstream.domain.signing.eip712 import Eip712Domain, TypedMessage
from rackstream.domain.signing.hashing import keccak256
from rackstream.errors import Malformed
from rackstream.types import LOCAL_CHAIN_ID, UINT32_MAX, Address

Service = Literal["reporter", "gateway", "admissions"]

_URL: Final = re.compile(r"(https?)://[A-Za-z0-9.:\[\]-]{1,253}(/[A-Za-z0-9._~/-]{0,200})?")
_MAX_NUMBER: Final = 2**53 - 1
_FIELDS: Final = (
    ("serviceHash", "bytes32"),
    ("clusterId", "uint32"),
    ("urlHash", "bytes32"),
    ("number", "uint64"),
)


@dataclass(frozen=True)
class Announcement:
    """A signed announcement of a service's public URL. Of two announcements for the same service,
    the one with the higher `number` applies. `cluster_id` is 0 except for gateways."""

    service: Service
    signer: Address
    cluster_id: int
    url: str
    number: int
    signature: bytes = b""

    @property
    def subject(self) -> tuple[Service, Address, int]:
        return self.service, self.signer, self.cluster_id

    def message(self, chain_id: int, metrics_oracle: Address) -> TypedMessage:
        """Build the message to sign. The oracle's address identifies the platform."""
        domain = Eip712Domain("Rackstream Platform", "1", chain_id, metrics_oracle)
        service, url = keccak256(self.service.encode()), keccak256(self.url.encode())
        values = service, self.cluster_id, url, self.number
        return TypedMessage(domain, "Announcement", _FIELDS, values)

    def to_json(self) -> dict[str, Any]:
        return {
            "service": self.service,
            "signer": self.signer,
            "clusterId": self.cluster_id,
            "url": self.url,
            "number": self.number,
            "signature": to_hex(self.signature),
        }

    @classmethod
    def from_json(cls, value: object, chain_id: int) -> Announcement:
        """Parse the JSON form without verifying its signature. Raises InvalidInput."""
        fields = parse_object(value, "announcement")
        if (service := fields.get("service")) not in get_args(Service):
            raise Malformed("service", service, " or ".join(get_args(Service)))
        last_cluster = UINT32_MAX if service == "gateway" else 0
        return cls(
            fields["service"],
            parse_address(fields.get("signer"), "signer"),
            parse_uint(fields.get("clusterId"), "clusterId", last_cluster),
            parse_public_url(fields.get("url"), chain_id),
            parse_uint(fields.get("number"), "number", _MAX_NUMBER),
            parse_hex(fields.get("signature"), "signature", 65),
        )


def parse_public_url(value: object, chain_id: int) -> str:
    """Parse a service's URL, which needs TLS except on a local chain. Raises Malformed."""
    match = _URL.fullmatch(value) if isinstance(value, str) else None
    if match is None or (match[1] == "http" and chain_id != LOCAL_CHAIN_ID):
        raise Malformed("the public URL", value, "https://HOST, without a password or a query")
    return match[0].rstrip("/")
