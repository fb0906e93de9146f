"""Signs an operator's quotes and writes them, with inference servers, to a gateway's fleet file."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from ape import chain
from ape.api import AccountAPI
from eth_account.messages import encode_typed_data

from rackstream.chain import roles
from rackstream.config_files import read_json
from rackstream.deployment.system import System
from rackstream.domain.payments.model_statement import SignedModelStatement
from rackstream.domain.payments.prices import Quote, SignedQuote, gateway_domain
from rackstream.domain.payments.work import NO_MODEL
from rackstream.domain.signing.eip712 import TypedMessage
from rackstream.errors import DeploymentError, Malformed
from rackstream.formatting import exact_dollars, utc
from rackstream.types import Address, Signature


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


def sign(system: System, quote: Quote, operator: AccountAPI) -> SignedQuote:
    """Sign a quote as the cluster's operator.

    Raises:
        DeploymentError: The account is not the cluster's operator, or does not sign.
        ContractLogicError: The owner named in the quote has not registered the model.
    """
    role = roles.over(roles.OPERATOR, quote.cluster_id)
    if not system.authority.hasRole(role, operator).isMember:
        raise DeploymentError(
            f"{operator.address} is not the operator of cluster {quote.cluster_id}: sign with its"
            " account (--account), or appoint this one (`rackstream run appoint`)"
        )
    if quote.work.model_id != NO_MODEL:
        system.models.model(quote.work.model_id)
    domain = gateway_domain(int(chain.chain_id), Address(str(system.payments.address)))
    signature = signature_of(quote.message(domain), operator)
    signed = SignedQuote(quote, Address(str(operator.address)), signature)
    signed.require_signed(domain)
    return signed


def signature_of(message: TypedMessage, account: AccountAPI) -> Signature:
    """Sign a message with an account of ape. Raises DeploymentError if the account refuses."""
    signature = account.sign_message(encode_typed_data(full_message=message.typed_data()))
    if signature is None:
        raise DeploymentError(f"{account.address} did not sign the {message.name}")
    raw = signature.r.rjust(32, b"\0") + signature.s.rjust(32, b"\0") + bytes([signature.v])
    return Signature(raw)


def put(fleet: Path, signed: SignedQuote, server: Server | None) -> None:
    """Write a quote, and optionally a server, to the fleet file.

    They replace the cluster's quote for the same model and its server with the same URL. The server
    keeps its API key, and its GPUs unless others are named.
    """
    content = _content(fleet)
    place = (signed.quote.cluster_id, signed.quote.model)
    content["quotes"] = [
        one for one in content["quotes"] if (one.get("clusterId"), one.get("model")) != place
    ] + [signed.to_json()]
    if server is not None:
        others, entry = [], server.to_json()
        for one in content["upstreams"]:
            if (one.get("clusterId"), one.get("url")) != (server.cluster_id, server.url):
                others.append(one)
            else:
                entry = {key: one[key] for key in ("gpus", "apiKeyFile") if key in one} | entry
        content["upstreams"] = [*others, entry]
    _write(fleet, content)


def put_statement(fleet: Path, signed: SignedModelStatement) -> None:
    """Write a model owner's statement to the fleet file, in place of the earlier one."""
    content = _content(fleet)
    content["statements"] = [
        one for one in content.get("statements", []) if one.get("name") != signed.statement.name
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
        if not isinstance(entries, list) or not all(isinstance(one, dict) for one in entries):
            raise Malformed(f"{name} in {fleet}", entries, "a list of objects")
    return content


def _write(fleet: Path, content: Mapping[str, object]) -> None:
    fleet.parent.mkdir(parents=True, exist_ok=True)
    # Atomic, because a gateway may be reading the file.
    replacement = fleet.with_suffix(".new")
    replacement.write_text(json.dumps(content, indent=2) + "\n", "utf-8")
    replacement.replace(fleet)


def describe(signed: SignedQuote) -> str:
    """A quote in one line."""
    quote = signed.quote
    return (
        f"cluster {quote.cluster_id}, {quote.model}, for a million tokens:"
        f" input {exact_dollars(quote.floor.input)}, output {exact_dollars(quote.floor.output)};"
        f" at full load input {exact_dollars(quote.ceiling.input)},"
        f" output {exact_dollars(quote.ceiling.output)}; valid until {utc(quote.valid_until)}"
        + ("" if quote.model_owner is None else f"; royalty to {quote.model_owner}")
    )
