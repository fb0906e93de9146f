"""Registered models and their royalties."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from ape import chain
from ape.api import AccountAPI

from rackstream.config_files import check_keys
from rackstream.deployment.record import Record
from rackstream.deployment.system import System
from rackstream.domain.payments.model_statement import (
    ModelStatement,
    SignedModelStatement,
    model_domain,
)
from rackstream.domain.payments.work import model_id_of
from rackstream.domain.signing.codec import to_hex
from rackstream.errors import Malformed
from rackstream.formatting import exact_dollars, percent, utc
from rackstream.operations.events import events_of, newest_first
from rackstream.operations.quotes import signature_of
from rackstream.types import ZERO_DIGEST, Address, Digest

BPS = 10_000

_STATED = {"files", "revision", "licence", "trainingData", "evaluations"}
"""What the owner writes in the file for a statement."""


def register(
    system: System, name: str, pay_to: str, royalty_bps: int, weights: bytes, owner: AccountAPI
) -> Digest:
    """Register a model; returns its id."""
    system.models.register(name, pay_to, royalty_bps, weights, sender=owner)
    return model_id_of(Address(str(owner.address)), name)


def is_registered(record: Record, system: System, name: str, owner: Address) -> bool:
    """Whether the owner has registered a model with this name."""
    events = newest_first(
        "ModelRegistry",
        str(system.models.address),
        ["ModelRegistered"],
        from_block=record.deployment.contracts["ModelRegistry"].block,
        first_indexed=int.from_bytes(model_id_of(owner, name)),
    )
    return any(events)


def sign_statement(
    record: Record, system: System, name: str, content: object, owner: AccountAPI
) -> SignedModelStatement:
    """Sign a statement about a model as its owner.

    `content` has the statement's JSON fields; name, owner, time and the registered hash of the
    weights are filled in. Without `files`, that hash is taken for the one file with weights. Raises
    InvalidInput for wrong fields, ContractLogicError if the owner has not registered the model.
    """
    if not isinstance(content, Mapping):
        raise Malformed("statement", content, "an object")
    check_keys(content, _STATED, "the statement")
    address = Address(str(owner.address))
    weights = Digest(bytes(system.models.model(model_id_of(address, name)).weightsHash))
    statement = ModelStatement.from_json(
        {
            "files": [] if weights == ZERO_DIGEST else [to_hex(weights)],
            **content,
            "name": name,
            "owner": address,
            "weightsHash": to_hex(weights),
            "statedAt": int(chain.pending_timestamp),
        }
    )
    domain = model_domain(record.deployment.chain_id, Address(str(system.models.address)))
    signed = SignedModelStatement(statement, signature_of(statement.message(domain), owner))
    signed.verify(domain, address, weights)
    return signed


def pay_out(system: System, pay_to: str, sender: AccountAPI) -> int:
    """Pay out the royalties owed to an account; returns the amount, 0 if there are none."""
    if not int(system.payments.royaltyOwedUsd6(pay_to)):
        return 0
    receipt = system.payments.payRoyalty(pay_to, sender=sender)
    return int(events_of(system.payments, receipt, "RoyaltyPaid")[-1].amountUsd6)


def earned_usd6(record: Record, system: System, model_id: bytes) -> int:
    """All royalties that a model has earned, paid out or not."""
    return sum(
        int(event.fields["amountUsd6"])
        for event in newest_first(
            "InferencePayments",
            str(system.payments.address),
            ["RoyaltyAllocated"],
            from_block=record.deployment.contracts["InferencePayments"].block,
            first_indexed=int.from_bytes(model_id),
        )
    )


def describe(record: Record, system: System, owner: str, name: str) -> Iterator[str]:
    """A model's id, royalty and earnings, in lines. Raises ContractLogicError if it is unknown."""
    model_id = model_id_of(Address(owner), name)
    model = system.models.model(model_id)
    yield f"model {name} of {model.owner}, id 0x{model_id.hex()}"
    royalty = f"royalty: {percent(int(model.royaltyBps), BPS)}"
    if int(model.nextRoyaltyBps) != int(model.royaltyBps):
        royalty += f", {percent(int(model.nextRoyaltyBps), BPS)} from {utc(int(model.nextFrom))}"
    yield royalty
    earned = exact_dollars(earned_usd6(record, system, model_id))
    owed = exact_dollars(int(system.payments.royaltyOwedUsd6(model.payTo)))
    yield f"earned in total: {earned}; owed to {model.payTo}: {owed}"
