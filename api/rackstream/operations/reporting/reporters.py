"""Registration of reporters, changes of keys and of the reporter set, proofs of equivocation."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from ape.api import AccountAPI
from pydantic_core import from_json

from rackstream.deployment.network import connected_chain_id
from rackstream.deployment.record import Record
from rackstream.deployment.system import System
from rackstream.domain.signing.codec import parse_uint
from rackstream.domain.signing.eip712 import reporter_registry_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.equivocation import SignedReport, parse_signed_report
from rackstream.domain.telemetry.reports import possession_message
from rackstream.errors import Malformed
from rackstream.formatting import dollars, utc
from rackstream.operations.events import events_of, newest_first
from rackstream.types import DISPUTE_WINDOW_SECONDS, UINT256_MAX, Address


@dataclass(frozen=True)
class OperatorEntry:
    """An operator in the ReporterRegistry. Times in Unix seconds, 0 for none; 10⁻⁶ dollars."""

    operator: str
    signer: str
    bond_usd6: int
    exit_at: int
    next_signer: str
    next_signer_at: int
    is_member: bool

    @property
    def is_registered(self) -> bool:
        return int(self.signer, 16) != 0


@dataclass(frozen=True)
class Fault:
    """A proved equivocation: the operator's lost bond and the prover's reward, 10⁻⁶ dollars."""

    operator: str
    forfeited_usd6: int
    reward_usd6: int


def possession(system: System, operator: str, signer: Signer) -> bytes:
    """The reporter key's signature that it belongs to `operator`: 65 bytes."""
    domain = reporter_registry_domain(
        connected_chain_id(), Address(system.reporter_registry.address)
    )
    return signer.sign(possession_message(domain, Address(operator), signer.address).digest)


def register(
    system: System, operator: AccountAPI, signer: str, proof: bytes, bond_usd6: int
) -> None:
    """Register an operator with its reporter key and bond. Approves the bond if necessary."""
    _approve(system, operator, bond_usd6)
    system.reporter_registry.register(signer, proof, bond_usd6, sender=operator)


def add_bond(system: System, operator: AccountAPI, amount_usd6: int) -> int:
    """Add to the operator's bond; returns the new bond."""
    _approve(system, operator, amount_usd6)
    receipt = system.reporter_registry.addBond(amount_usd6, sender=operator)
    return int(events_of(system.reporter_registry, receipt, "BondAdded")[-1].bondUsd6)


def schedule(system: System, operators: Sequence[str], oracle_admin: AccountAPI) -> int:
    """Schedule the next reporter set; returns the Unix second from which it can be activated."""
    receipt = system.reporter_registry.scheduleSet(list(operators), sender=oracle_admin)
    return int(events_of(system.reporter_registry, receipt, "SetScheduled")[-1].dueAt)


def read_operator(system: System, operator: str) -> OperatorEntry:
    """An operator's entry, with zeros if it is not registered."""
    found = system.reporter_registry.reporter(operator)
    return OperatorEntry(
        operator,
        str(found.signer),
        int(found.bondUsd6),
        int(found.exitAt),
        str(found.nextSigner),
        int(found.nextSignerAt),
        operator in system.reporter_registry.operators(),
    )


def prove(system: System, evidence: bytes, challenger: AccountAPI) -> Fault:
    """Submit an entry of a reporter's `GET /v1/equivocations`, given as JSON.

    Raises InvalidInput with the malformed field.
    """
    try:
        entry = from_json(evidence)
    except ValueError as error:
        raise Malformed("evidence", evidence[:80], f"JSON ({error})") from None
    if not isinstance(entry, Mapping):
        raise Malformed("evidence", entry, "an object")
    reports = [
        contract_form(parse_signed_report(entry.get(which), which)) for which in ("first", "second")
    ]
    indexes = [
        parse_uint(entry.get(field), field, UINT256_MAX) for field in ("firstIndex", "secondIndex")
    ]
    receipt = system.reporter_registry.proveEquivocation(*reports, *indexes, sender=challenger)
    event = events_of(system.reporter_registry, receipt, "EquivocationProved")[-1]
    return Fault(str(event.operator), int(event.forfeitedUsd6), int(event.rewardUsd6))


def contract_form(report: SignedReport) -> tuple[tuple[int, int, int, bytes], list[int], bytes]:
    """A signed report as the contracts expect it (SignedReport in IReporterRegistry)."""
    header = (report.reporter_set_id, report.epoch, report.round, bytes(report.root))
    return header, list(report.figures), bytes(report.signature)


def describe_operator(system: System, operator: str) -> str:
    """An operator's key, bond and pending changes, in one line."""
    found = read_operator(system, operator)
    if not found.is_registered:
        return f"{operator} is not registered"
    parts = [
        f"{operator}: reporter key {found.signer}",
        f"bond {dollars(found.bond_usd6)}",
        "in the active set" if found.is_member else "not in the active set",
    ]
    if found.next_signer_at:
        parts.append(
            f"new key {found.next_signer}, can be activated from {utc(found.next_signer_at)}"
        )
    if found.exit_at:
        parts.append(f"leaving, bond can be withdrawn from {utc(found.exit_at)}")
    return "; ".join(parts)


def describe(system: System) -> Iterator[str]:
    """The active reporter set and the scheduled one, with a line for each operator."""
    members = [str(operator) for operator in system.reporter_registry.operators()]
    if not members:
        yield "no reporter set is active"
    else:
        yield (
            f"active set {system.oracle.reporterSetId()}: {len(members)} reporters,"
            f" a report needs {system.oracle.quorum()} signatures"
        )
    for operator in members:
        yield "  " + describe_operator(system, operator)
    scheduled, due_at = system.reporter_registry.scheduledSet()
    if due_at:
        yield f"scheduled set, can be activated from {utc(due_at)} (--activate):"
        for operator in scheduled:
            yield "  " + describe_operator(system, str(operator))


def next_step(record: Record) -> str | None:
    """What is missing before figures are reported and can be disputed; None if nothing is."""
    system = record.system()
    registry = system.reporter_registry
    if not registry.operators():
        scheduled, due_at = registry.scheduledSet()
        if due_at:
            return (
                f"A set of {len(scheduled)} reporters is scheduled and not active yet: anybody can"
                " run `rackstream run set_reporters --activate`."
            )
        events = newest_first(
            "ReporterRegistry",
            registry.address,
            ["ReporterRegistered"],
            from_block=record.deployment.contracts["ReporterRegistry"].block,
        )
        registered = {str(event.fields["operator"]) for event in events}
        if registered:
            return (
                "Reporters are registered, but not in a set: the oracle admin runs `rackstream run"
                f" set_reporters {' '.join(sorted(registered))}`."
            )
        return "There are no reporters: operators register with `rackstream run register_reporter`."
    if not int(system.oracle.disputeWindowSeconds()):
        return (
            "Figures are final at once and cannot be disputed: the oracle admin sets a window with"
            f" `rackstream run set_reporters --dispute-window {DISPUTE_WINDOW_SECONDS}`."
        )
    return None


def _approve(system: System, owner: AccountAPI, amount_usd6: int) -> None:
    if int(system.stablecoin.allowance(owner, system.reporter_registry)) < amount_usd6:
        system.stablecoin.approve(system.reporter_registry, amount_usd6, sender=owner)
