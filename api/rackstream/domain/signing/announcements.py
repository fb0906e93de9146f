"""Defines announcements: a service's URL or a party's name, signed with an on-chain key."""

import re
from dataclasses import dataclass
from typing import Any, Final, Literal, get_args

from rackstream.domain.errors import Malformed
from rackstream.domain.signing.codec import (
    parse_address,
    parse_hex,
    parse_object,
    parse_uint,
    to_hex,
)
from rackstream.domain.signing.eip712 import Eip712Domain, TypedMessage
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.types import LOCAL_CHAIN_ID, UINT32_MAX, Address

Service = Literal["reporter", "gateway", "admissions", "party"]

MAX_WORDS_LENGTH: Final = 80

_URL: Final = re.compile(r"(https?)://[A-Za-z0-9.:\[\]-]{1,253}(/[A-Za-z0-9._~/-]{0,200})?")
_MAX_NUMBER: Final = 2**53 - 1
_FIELDS: Final = (
    ("serviceHash", "bytes32"),
    ("clusterId", "uint32"),
    ("urlHash", "bytes32"),
    ("number", "uint64"),
)
_PARTY_FIELDS: Final = (*_FIELDS, ("nameHash", "bytes32"), ("contactHash", "bytes32"))
_ADDRESS_LIKE: Final = re.compile(r"0x[0-9a-f]{4}", re.IGNORECASE)


@dataclass(frozen=True)
class Announcement:
    """A signed announcement of a service's public URL. Of two announcements for the same service,
    the one with the higher `number` applies. `cluster_id` is 0 except for gateways and parties.

    A party announces its `name`, its `contact` and its website, for all clusters. Its `cluster_id`
    is one in which it has a role.
    """

    service: Service
    signer: Address
    cluster_id: int
    url: str
    number: int
    signature: bytes = b""
    name: str = ""
    contact: str = ""

    @property
    def content(self) -> tuple[str, str, str]:
        return self.url, self.name, self.contact

    @property
    def subject(self) -> tuple[Service, Address, int]:
        return self.service, self.signer, 0 if self.service == "party" else self.cluster_id

    def message(self, chain_id: int, metrics_oracle: Address) -> TypedMessage:
        """Build the message to sign. The oracle's address identifies the platform."""
        domain = Eip712Domain("Rackstream Platform", "1", chain_id, metrics_oracle)
        service = keccak256(self.service.encode())
        url = keccak256(self.url.encode())
        values = service, self.cluster_id, url, self.number
        if self.service == "party":
            words = keccak256(self.name.encode()), keccak256(self.contact.encode())
            return TypedMessage(domain, "Introduction", _PARTY_FIELDS, (*values, *words))
        return TypedMessage(domain, "Announcement", _FIELDS, values)

    def to_json(self) -> dict[str, Any]:
        words = {"name": self.name, "contact": self.contact} if self.service == "party" else {}
        return {
            "service": self.service,
            "signer": self.signer,
            "clusterId": self.cluster_id,
            "url": self.url,
            **words,
            "number": self.number,
            "signature": to_hex(self.signature),
        }

    @classmethod
    def from_json(cls, value: object, chain_id: int) -> Announcement:
        """Parse the JSON form without verifying its signature. Raises InvalidInput."""
        fields = parse_object(value, "announcement")
        if (service := fields.get("service")) not in get_args(Service):
            raise Malformed("service", service, " or ".join(get_args(Service)))
        is_party = service == "party"
        last_cluster = UINT32_MAX if is_party or service == "gateway" else 0
        url = fields.get("url")
        return cls(
            service=fields["service"],
            signer=parse_address(fields.get("signer"), "signer"),
            cluster_id=parse_uint(fields.get("clusterId"), "clusterId", last_cluster),
            url=parse_website(url) if is_party else parse_public_url(url, chain_id),
            number=parse_uint(fields.get("number"), "number", _MAX_NUMBER),
            signature=parse_hex(fields.get("signature"), "signature", 65),
            name=parse_words(fields.get("name"), "the name") if is_party else "",
            contact=parse_words(fields.get("contact"), "the contact") if is_party else "",
        )


def parse_public_url(value: object, chain_id: int) -> str:
    """Parse a service's URL, which needs TLS except on a local chain. Raises Malformed."""
    match = _URL.fullmatch(value) if isinstance(value, str) else None
    if match is None or (match[1] == "http" and chain_id != LOCAL_CHAIN_ID):
        raise Malformed("the public URL", value, "https://HOST, without a password or a query")
    return match[0].rstrip("/")


def parse_website(value: object) -> str:
    """Parse a party's website, which may be empty. Raises Malformed."""
    if value == "":
        return ""
    match = _URL.fullmatch(value) if isinstance(value, str) else None
    if match is None or match[1] != "https":
        raise Malformed("the website", value, "https://HOST, without a password or a query")
    return match[0].rstrip("/")


def parse_words(value: object, what: str) -> str:
    """Parse a party's name or contact. It stands beside an address, so it must not look like one.

    Raises Malformed.
    """
    if not isinstance(value, str) or len(value) > MAX_WORDS_LENGTH or not value.isprintable():
        raise Malformed(what, value, f"one line of at most {MAX_WORDS_LENGTH} visible characters")
    if _ADDRESS_LIKE.search(value):
        raise Malformed(what, value, "text that contains no wallet address")
    return value
