"""Writes quotes, inference servers and statements about models to a gateway's fleet file."""

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

from rackstream.base.files.atomic import write_atomically
from rackstream.base.files.config import read_json
from rackstream.base.files.presence import exists
from rackstream.domain.errors import InvalidInput, Malformed, NotFound, OutOfRange
from rackstream.domain.payments.model_statement import SignedModelStatement
from rackstream.domain.payments.prices import SignedQuote
from rackstream.domain.payments.urls import root_url
from rackstream.domain.redaction import host_of
from rackstream.domain.signing.codec import parse_uint
from rackstream.domain.types import Address

MAX_SLOTS: Final = 100_000

DEFAULT_IMAGE_TOKENS: Final = 4_096
"""The allowance for an image of any size. Some models enlarge every image to a number of tiles."""

MAX_IMAGE_TOKENS: Final = 100_000

_KEPT: Final = ("slots", "gpus", "apiKeyFile", "templateTokens", "images", "imageTokens")


def server_url(url: str) -> str:
    """Normalise a server's URL by removing a trailing `/v1`. Raises Malformed."""
    if not url.startswith(("http://", "https://")):
        raise Malformed("url", host_of(url), "a URL that begins with http:// or https://")
    return root_url(url)


def parse_slots(value: object) -> int | None:
    """Parse the number of requests that a server serves at once; None leaves that to the server.
    Raises InvalidInput."""
    if value is None:
        return None
    slots = parse_uint(value, "slots")
    if not 1 <= slots <= MAX_SLOTS:
        raise OutOfRange("slots", slots, 1, MAX_SLOTS)
    return slots


def parse_image_tokens(value: object) -> int | None:
    """Parse a server's allowance for each image, if it states one. Raises InvalidInput."""
    if value is None:
        return None
    tokens = parse_uint(value, "imageTokens")
    if not DEFAULT_IMAGE_TOKENS <= tokens <= MAX_IMAGE_TOKENS:
        raise OutOfRange("imageTokens", tokens, DEFAULT_IMAGE_TOKENS, MAX_IMAGE_TOKENS)
    return tokens


def parse_images(value: object) -> bool | None:
    """Parse whether a model reads images; None leaves that to its server. Raises Malformed."""
    if value is not None and not isinstance(value, bool):
        raise Malformed("images", value, "true or false")
    return value


@dataclass(frozen=True)
class Server:
    """An inference server's entry in a fleet file.

    `models` maps each public model name to the name that the server uses. `gpus` lists the UUIDs of
    the server's GPUs. `template_tokens` is the most tokens that the server adds to a prompt.
    Without `slots`, the gateway finds the server's capacity.
    """

    cluster_id: int
    url: str
    slots: int | None
    models: Mapping[str, str]
    tokenizer: str | None
    gpus: tuple[str, ...] = ()
    template_tokens: int = 0

    def to_json(self) -> dict[str, Any]:
        optional = {
            "slots": self.slots,
            "gpus": list(self.gpus),
            "templateTokens": self.template_tokens,
        }
        return {
            "clusterId": self.cluster_id,
            "url": server_url(self.url),
            "models": dict(self.models),
            "tokenizer": self.tokenizer,
        } | {key: value for key, value in optional.items() if value}


def put_quote(fleet: Path, signed: SignedQuote, server: Server | None) -> None:
    """Write a signed price quote, and optionally a server, to the fleet file.

    The quote replaces the cluster's earlier one for the same model. A server with the same URL is
    updated: it keeps its other models, and any settings that `server` does not give.
    """
    content = _content(fleet)
    place = (signed.quote.cluster_id, signed.quote.model)
    content["quotes"] = [
        entry
        for entry in content["quotes"]
        if (entry.get("clusterId"), entry.get("model")) != place
    ] + [signed.to_json()]
    if server is not None:
        others = []
        added = server.to_json()
        for entry in content["upstreams"]:
            if entry.get("clusterId") != server.cluster_id or not _is_at(entry, server.url):
                others.append(entry)
                continue
            kept = {key: entry[key] for key in _KEPT if key in entry}
            models = entry["models"] if isinstance(entry.get("models"), dict) else {}
            added = kept | added | {"models": models | added["models"]}
        content["upstreams"] = [*others, added]
    _write(fleet, content)


def read_quotes(fleet: Path) -> list[SignedQuote]:
    """Read the price quotes in a fleet file, if it exists. Raises InvalidInput."""
    return [SignedQuote.from_json(entry) for entry in _content(fleet)["quotes"]]


def find_model_owner(fleet: Path, cluster_id: int, model: str) -> Address | None:
    """Return the model's owner that a cluster's quote names. A damaged quote names none."""
    for entry in _content(fleet)["quotes"]:
        if (entry.get("clusterId"), entry.get("model")) == (cluster_id, model):
            with suppress(InvalidInput):
                return SignedQuote.from_json(entry).quote.model_owner
    return None


def find_server(fleet: Path, url: str) -> Server | None:
    """Read a server's entry in a fleet file; None if there is none. Raises InvalidInput."""
    for entry in _content(fleet)["upstreams"]:
        if _is_at(entry, url) and isinstance(entry.get("models"), dict):
            return Server(
                cluster_id=parse_uint(entry.get("clusterId"), "clusterId"),
                url=url,
                slots=parse_slots(entry.get("slots")),
                models=entry["models"],
                tokenizer=entry.get("tokenizer"),
                gpus=tuple(entry.get("gpus", ())),
                template_tokens=parse_uint(entry.get("templateTokens", 0), "templateTokens"),
            )
    return None


def put_all(
    fleet: Path, quotes: Iterable[SignedQuote], upstreams: Iterable[Mapping[str, Any]]
) -> None:
    """Replace all quotes and servers in the fleet file. Model owners' statements are kept."""
    entries = {"quotes": [signed.to_json() for signed in quotes], "upstreams": list(upstreams)}
    _write(fleet, {**_content(fleet), **entries})


def remove_server(fleet: Path, url: str, model: str | None = None) -> list[str]:
    """Remove a server, or only its `model`, from the fleet file. Price quotes are kept.

    Returns the names of the models that were removed from the server. Raises NotFound if the file
    has no such server, or if the server has no such model.
    """
    content = _content(fleet)
    removed: list[str] = []
    for entry in content["upstreams"]:
        if _is_at(entry, url) and isinstance(entry.get("models"), dict):
            names = [name for name in entry["models"] if model in (None, name)]
            entry["models"] = {key: own for key, own in entry["models"].items() if key not in names}
            removed += names
    if not removed:
        wanted = host_of(url) if model is None else f"{host_of(url)} with the model {model!r}"
        raise NotFound(f"{fleet} has no server at {wanted}")
    content["upstreams"] = [entry for entry in content["upstreams"] if entry.get("models") != {}]
    _write(fleet, content)
    return removed


def _is_at(entry: Mapping[str, Any], url: str) -> bool:
    return root_url(str(entry.get("url"))) == root_url(url)


def put_statement(fleet: Path, signed: SignedModelStatement) -> None:
    """Write a model owner's statement to the fleet file, replacing any for the same model."""
    content = _content(fleet)
    content["statements"] = [
        entry
        for entry in content.get("statements", [])
        if entry.get("name") != signed.statement.name
    ] + [signed.to_json()]
    _write(fleet, content)


def _content(fleet: Path) -> dict[str, list[dict[str, Any]]]:
    if not exists(fleet):
        return {"quotes": [], "upstreams": []}
    content = read_json(fleet)
    if not isinstance(content, dict):
        raise Malformed("file", str(fleet), "a JSON object")
    for name in ("quotes", "upstreams"):
        content.setdefault(name, [])
    for name in ("quotes", "upstreams", "statements"):
        entries = content.get(name, [])
        if not isinstance(entries, list) or not all(isinstance(entry, dict) for entry in entries):
            raise Malformed(f"{name} in {fleet}", entries, "a list of objects")
    return content


def _write(fleet: Path, content: Mapping[str, object]) -> None:
    fleet.parent.mkdir(parents=True, exist_ok=True)
    # Atomic, because a gateway may be reading the file.
    write_atomically(fleet, (json.dumps(content, indent=2) + "\n").encode(), mode=None)
