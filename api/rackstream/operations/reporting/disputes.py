"""Disputes of posted figures, and their settlement."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from enum import IntEnum
from typing import Any

from ape.api import AccountAPI

from rackstream.chain.views import cluster_spec
from rackstream.deployment.network import newest_time
from rackstream.deployment.system import System
from rackstream.domain.signing.codec import gpu_id_of, parse_hex, parse_uint, to_hex
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.errors import InvalidInput, Malformed, NotFound, UnknownGpu
from rackstream.formatting import dollars, utc
from rackstream.operations.events import PastEvent, events_of, newest_first
from rackstream.operations.reporting import posted_reports, report_verification
from rackstream.operations.reporting.posted_reports import FIELDS, ClusterEpoch, describe_figures
from rackstream.operations.reporting.reporters import contract_form
from rackstream.types import UINT32_MAX, Digest, GpuId


class DisputeState(IntEnum):
    """IDisputes.DisputeState."""

    NONE = 0
    OPEN = 1
    REFUTED = 2
    SETTLED = 3


@dataclass(frozen=True)
class Dispute:
    """A dispute as the chain has it. `deadline_at` is a Unix second."""

    state: DisputeState
    challenger: str
    deadline_at: int
    is_bonded: bool
    is_blamed: bool
    root: Digest
    figures: int


@dataclass(frozen=True)
class Penalty:
    """The penalty that a signer of wrong figures paid, in 10⁻⁶ dollars."""

    signer: str
    amount_usd6: int


def read_dispute(system: System, subject: ClusterEpoch) -> Dispute:
    """The dispute of an epoch's figures; its state is NONE if there is none."""
    found = system.disputes.dispute(subject.cluster_id, subject.epoch)
    return Dispute(
        DisputeState(int(found.state)),
        str(found.challenger),
        int(found.deadlineAt),
        bool(found.bonded),
        bool(found.blamed),
        Digest(bytes(found.root)),
        int(found.figures),
    )


# -- disputing ------------------------------------------------------------------------------------


def challenge(
    system: System, subject: ClusterEpoch, statement: str, challenger: AccountAPI
) -> None:
    """Challenge posted figures before the arbiter. Approves the bond if necessary.

    Raises ReportNotFound if no figures were posted for the epoch.
    """
    bond_usd6 = int(system.disputes.CHALLENGE_BOND_USD6())
    root = posted_reports.root_of(system, subject)
    if int(system.stablecoin.allowance(challenger, system.disputes)) < bond_usd6:
        system.stablecoin.approve(system.disputes, bond_usd6, sender=challenger)
    system.disputes.challenge(root, subject.cluster_id, subject.epoch, statement, sender=challenger)


def refute_by_hardware(system: System, subject: ClusterEpoch, challenger: AccountAPI) -> None:
    """Prove that the posted energy exceeds the hardware's maximum. Raises ReportNotFound."""
    root = posted_reports.root_of(system, subject)
    system.disputes.refuteByHardware(root, subject.cluster_id, subject.epoch, sender=challenger)


def refute_by_root(system: System, subject: ClusterEpoch, url: str, challenger: AccountAPI) -> None:
    """Prove that the report's root commits to other figures, with the proof from the reporter at
    `url`. Raises NotFound or InvalidInput.
    """
    root = posted_reports.root_of(system, subject)
    report = report_verification.fetch(url, subject.cluster_id, subject.epoch, None, None)
    bound = report_verification.binding(report)
    system.disputes.refuteByRoot(
        root,
        subject.cluster_id,
        subject.epoch,
        bound.figures,
        bound.sample_root,
        bound.proof,
        sender=challenger,
    )


def refute_by_energy(
    system: System, subject: ClusterEpoch, url: str, gpu: str, challenger: AccountAPI
) -> None:
    """Prove that one GPU alone used more energy in the epoch than was posted for the cluster.

    The reporter at `url` provides the GPU's first and last sample and their proofs. `gpu` is its
    UUID or id. Raises NotFound or InvalidInput.
    """
    root = posted_reports.root_of(system, subject)
    report = report_verification.fetch(url, subject.cluster_id, subject.epoch, gpu, None)
    bound, found = report_verification.binding(report), report_verification.samples(report)
    if len(found) < 2:
        raise NotFound(
            f"GPU {gpu} has {len(found)} samples in epoch {subject.epoch}, the proof needs 2",
            value=gpu,
            limit=2,
        )
    spec, _ = system.registry.specAt(subject.cluster_id, subject.epoch)
    root_of_gpus = cluster_spec(spec).gpu_set_root
    gpus = report_verification.fetch_gpus(url, subject.cluster_id, root_of_gpus)
    record, proof = _registered(gpus, gpu)
    first, second = found
    evidence = (
        bound.sample_root,
        bound.proof,
        record,
        proof,
        first.sample,
        first.proof,
        second.sample,
        second.proof,
    )
    system.disputes.refuteByEnergy(
        root, subject.cluster_id, subject.epoch, evidence, sender=challenger
    )


def _registered(gpus: GpuSet, gpu: str) -> tuple[tuple[Any, ...], list[Digest]]:
    """A GPU's fields in the order of GpuRecord.sol, and its Merkle proof."""
    gpu_id = GpuId(parse_hex(gpu, "gpu", 32)) if gpu.startswith("0x") else gpu_id_of(gpu)
    record = gpus.get(gpu_id)
    if record is None:
        raise UnknownGpu(gpu, gpus.cluster_id)
    fields = (gpu_id, record.agent, record.from_ms, record.until_ms, record.sample_interval_ms)
    return fields, gpus.proof(gpu_id)


def pay(system: System, account: str, sender: AccountAPI) -> int:
    """Pay an account its rewards and returned bonds; returns the sum in 10⁻⁶ dollars.

    Both the ReporterRegistry and Disputes can owe it something.
    """
    paid = 0
    for contract in (system.reporter_registry, system.disputes):
        if int(contract.owedUsd6(account)):
            receipt = contract.pay(account, sender=sender)
            paid += int(events_of(contract, receipt, "Paid")[-1].amountUsd6)
    return paid


# -- settling -------------------------------------------------------------------------------------


def parse_changes(text: str) -> dict[str, int]:
    """Parse figures such as `energyWh=4900,busyGpuSeconds=0`. Raises InvalidInput."""
    changes: dict[str, int] = {}
    for part in text.split(","):
        name, _, value = part.strip().partition("=")
        if name not in FIELDS or name in changes:
            raise Malformed(
                "figures", part, f"NAME=NUMBER with each name once, out of {', '.join(FIELDS)}"
            )
        changes[name] = parse_uint(value, name, UINT32_MAX)
    return changes


def uphold(system: System, subject: ClusterEpoch, arbiter: AccountAPI) -> None:
    """Rule that the disputed figures are correct."""
    figures = read_dispute(system, subject).figures
    system.disputes.rule(subject.cluster_id, subject.epoch, figures, False, sender=arbiter)


def correct(
    system: System,
    subject: ClusterEpoch,
    changes: Mapping[str, int],
    blamed: bool,
    arbiter: AccountAPI,
) -> None:
    """Rule that the disputed figures are replaced by corrected ones.

    With `blamed`, the reporters that signed the disputed figures are at fault and can be penalised.
    Raises InvalidInput if nothing changes, or if a cluster cannot have such figures.
    """
    disputed = read_dispute(system, subject).figures
    fields: dict[str, Any] = {FIELDS[name]: value for name, value in changes.items()}
    counted = replace(ClusterFigures.unpack(disputed), **fields).pack()
    if counted == disputed:
        raise InvalidInput(
            "the corrected figures equal the disputed ones: use --stand to confirm those",
            value=counted,
        )
    system.disputes.rule(subject.cluster_id, subject.epoch, counted, blamed, sender=arbiter)


def lapse(system: System, subject: ClusterEpoch, sender: AccountAPI) -> None:
    """Settle a dispute on which the arbiter did not rule before the deadline."""
    system.disputes.lapse(subject.cluster_id, subject.epoch, sender=sender)


def penalise(system: System, subject: ClusterEpoch, sender: AccountAPI) -> Iterator[Penalty]:
    """Collect the penalty from each reporter that signed figures for which the signers are at
    fault, one transaction each. Reporters that have paid are skipped.

    The signatures come from the transaction that posted the report. Raises NotFound if another
    contract posted it, because the transaction's calldata then does not contain them.
    """
    root = read_dispute(system, subject).root
    transaction = posted_reports.posting_transaction(system, root, subject.from_block)
    call = posted_reports.decode_call(transaction, root)
    if call is None:
        raise NotFound(
            f"report {to_hex(root)} was posted through another contract, so its signatures are not"
            " in the transaction: call Disputes.penalise with each signature yourself",
            value=to_hex(root),
        )
    index = [word >> 160 for word in call.figures].index(subject.cluster_id)
    paid = {one.fields["signer"] for one in _events(system, subject, "SignerPenalised")}
    signers = posted_reports.signers(system, call)
    for signer, report in zip(signers, posted_reports.signed_reports(call), strict=True):
        if signer in paid:
            continue
        receipt = system.disputes.penalise(
            subject.cluster_id, subject.epoch, contract_form(report), index, sender=sender
        )
        event = events_of(system.disputes, receipt, "SignerPenalised")[-1]
        yield Penalty(str(event.signer), int(event.amountUsd6))


# -- describing -----------------------------------------------------------------------------------


def describe(system: System, subject: ClusterEpoch) -> Iterator[str]:
    """The state of an epoch's figures and of their dispute, in lines."""
    found = read_dispute(system, subject)
    what = f"cluster {subject.cluster_id}, epoch {subject.epoch}"
    if found.state is DisputeState.NONE:
        yield f"{what}: {_undisputed(system, subject)}"
        return
    yield f"{what}: {_STATES[found.state]} {found.challenger}{_bond(system, found)}"
    for event in _events(system, subject, "Challenged"):
        yield f"  statement of {event.fields['challenger']}: {event.fields['statement']}"
    yield f"  posted:  {describe_figures(found.figures)}"
    if found.state is not DisputeState.SETTLED:
        yield f"  {_deadline(found)}"
        return
    yield f"  counted: {describe_figures(_settled_on(system, subject))}"
    for event in _events(system, subject, "DisputeSettled"):
        by = "by the arbiter" if event.fields["byArbiter"] else "after the arbiter's deadline"
        fault = "at fault" if event.fields["blamed"] else "not at fault"
        yield f"  settled {by}; the reporters that signed are {fault}"
    for event in _events(system, subject, "SignerPenalised"):
        amount = dollars(event.fields["amountUsd6"])
        yield f"  penalty: {event.fields['signer']} paid {amount}"


_STATES = {
    DisputeState.OPEN: "challenged by",
    DisputeState.REFUTED: "proved wrong by",
    DisputeState.SETTLED: "settled; disputed by",
}


def _undisputed(system: System, subject: ClusterEpoch) -> str:
    figures, final_at, _ = system.oracle.postedFigures(subject.cluster_id, subject.epoch)
    if not int(final_at):
        return "not disputed; no figures are pending: not posted yet, or already final"
    return f"not disputed; pending until {utc(int(final_at))}: {describe_figures(int(figures))}"


def _bond(system: System, found: Dispute) -> str:
    if not found.is_bonded:
        return ""
    return f", with a bond of {dollars(int(system.disputes.CHALLENGE_BOND_USD6()))}"


def _deadline(found: Dispute) -> str:
    if newest_time() < found.deadline_at:
        return f"the arbiter can rule until {utc(found.deadline_at)}"
    outcome = "the posted figures then count"
    if found.state is DisputeState.REFUTED:
        outcome = "the epoch then counts as one without samples"
    return (
        f"the arbiter's deadline passed at {utc(found.deadline_at)}: anybody can settle the dispute"
        f" (--lapse); {outcome}"
    )


def _settled_on(system: System, subject: ClusterEpoch) -> int:
    """The figures that the oracle counts. They have no energy if that was reported too late, even
    if the arbiter ruled otherwise."""
    for event in newest_first(
        "MetricsOracle",
        str(system.oracle.address),
        ["FiguresSettled"],
        from_block=subject.from_block,
        first_indexed=subject.cluster_id,
    ):
        if event.fields["epoch"] == subject.epoch:
            return int(event.fields["figures"])
    raise NotFound(f"epoch {subject.epoch} is not settled", value=subject.epoch)


def _events(system: System, subject: ClusterEpoch, name: str) -> list[PastEvent]:
    """The events with this name about an epoch's dispute, oldest first."""
    events = newest_first(
        "Disputes",
        str(system.disputes.address),
        [name],
        from_block=subject.from_block,
        first_indexed=subject.cluster_id,
    )
    return [one for one in events if one.fields["epoch"] == subject.epoch][::-1]
