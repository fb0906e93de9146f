"""Writes quotes, inference servers and statements about models to a gateway's fleet file."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from rackstream.config_files import read_json
from rackstream.domain.payments.model_statement import SignedModelStatement
from rackstream.domain.payments.prices import SignedQuote
from rackstream.errors import Malformed


@dataclass(frozen=True)
class Server:
    """An inference server of a cluster. `models`: customers' name of a model → the server's.
    `gpus`: the UUIDs of those that it uses.
    """

    cluster_id: int
    url: str
    slots: int
    models: Mapping[str, str]
    tokenizer: str | None
    gpus: tuple[str, ...] = ()

    def to_json(self) -> dict[str, Any]:
        return {
            "clusterId": self.cluster_id,
            "url": self.url,
            "slots": self.slots,
            "models": dict(self.models),
            "tokenizer": self.tokenizer,
        } | ({"gpus": list(self.gpus)} if self.gpus else {})


def put_quote(fleet: Path, signed: SignedQuote, server: Server | None) -> None:
    """Write a quote, and optionally a server, to the fleet file.

    They replace the cluster's quote for the same model and its server with the same URL. The server
    keeps its API key, and its GPUs unless others are named.
    """
    content = _content(fleet)
    place = (signed.quote.cluster_id, signed.quote.model)
    content["quotes"] = [
        entry
        for entry in content["quotes"]
        if (entry.get("clusterId"), entry.get("model")) != place
    ] + [signed.to_json()]
    if server is not None:
        others, added = [], server.to_json()
        for entry in content["upstreams"]:
            if (entry.get("clusterId"), entry.get("url")) != (server.cluster_id, server.url):
                others.append(entry)
            else:
                added = {key: entry[key] for key in ("gpus", "apiKeyFile") if key in entry} | added
        content["upstreams"] = [*others, added]
    _write(fleet, content)


def put_statement(fleet: Path, signed: SignedModelStatement) -> None:
    """Write a model owner's statement to the fleet file, in place of the earlier one."""
    content = _content(fleet)
    content["statements"] = [
        entry
        for entry in content.get("statements", [])
        if entry.get("name") != signed.statement.name
    ] + [signed.to_json()]
    _write(fleet, content)


def _content(fleet: Path) -> dict[str, list[dict[str, Any]]]:
    if not fleet.exists():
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
    replacement = fleet.with_suffix(".new")
    replacement.write_text(json.dumps(content, indent=2) + "\n", "utf-8")
    replacement.replace(fleet)
