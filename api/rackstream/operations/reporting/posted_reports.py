"""Posted reports, read back from the chain: root, calldata and signers."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import astuple, dataclass
from typing import Any

from ape import chain

from rackstream.chain.abi import contract_abi
from rackstream.chain.views import PostedCall, ReportHeader
from rackstream.deployment.system import System
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.signatures import recover
from rackstream.domain.telemetry.equivocation import SignedReport
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.errors import NotFound, ReportNotFound
from rackstream.operations.events import newest_first
from rackstream.types import SIGNATURE_BYTES, Address, ClusterId, Digest, Epoch, Signature

FIELDS: Mapping[str, str] = {
    "energyWh": "energy_wh",
    "contractedGpuSeconds": "contracted_gpu_seconds",
    "availableGpuSeconds": "available_gpu_seconds",
    "busyGpuSeconds": "busy_gpu_seconds",
    "billableGpuSeconds": "billable_gpu_seconds",
}
"""The contracts' name of each figure → its attribute in `ClusterFigures`."""


@dataclass(frozen=True)
class ClusterEpoch:
    """A cluster and an epoch. Their events are searched from `from_block` on."""

    cluster_id: int
    epoch: int
    from_block: int


def describe_figures(packed: int) -> str:
    """All figures of a packed word, with their names."""
    figures = ClusterFigures.unpack(packed)
    return ", ".join(f"{name}={getattr(figures, field):,}" for name, field in FIELDS.items())


def root_of(system: System, subject: ClusterEpoch) -> Digest:
    """The root of the report that posted an epoch's figures. Raises ReportNotFound."""
    root = None
    for event in newest_first(
        "MetricsOracle",
        str(system.oracle.address),
        ["ReportPosted", "FiguresPosted"],
        from_block=subject.from_block,
    ):
        if event.fields["epoch"] != subject.epoch:
            continue
        # Newest first: ReportPosted comes before the FiguresPosted of the same report.
        if event.name == "ReportPosted":
            root = Digest(event.fields["root"])
        elif event.fields["clusterId"] == subject.cluster_id and root is not None:
            return root
    raise ReportNotFound(ClusterId(subject.cluster_id), Epoch(subject.epoch))


def read_transaction(tx_hash: Digest) -> Mapping[str, Any]:
    """A transaction, as the node returns it. Raises NotFound."""
    found = chain.provider.make_request("eth_getTransactionByHash", [to_hex(tx_hash)])
    if found is None:
        raise NotFound(f"the node has no transaction {to_hex(tx_hash)}", value=to_hex(tx_hash))
    return dict(found)


def posting_transaction(system: System, root: Digest, from_block: int) -> Mapping[str, Any]:
    """The transaction that posted the report with this root. Raises NotFound."""
    for event in newest_first(
        "MetricsOracle",
        str(system.oracle.address),
        ["ReportPosted"],
        from_block=from_block,
        first_indexed=to_hex(root),
    ):
        return read_transaction(Digest(bytes.fromhex(event.tx_hash.removeprefix("0x"))))
    raise NotFound(f"no report {to_hex(root)} was posted", value=to_hex(root))


def decode_call(transaction: Mapping[str, Any], root: Digest) -> PostedCall | None:
    """The arguments of `postReport` in a transaction; None if another contract posted the report
    with this root.
    """
    calldata = bytes.fromhex(str(transaction["input"]).removeprefix("0x"))
    arguments = contract_abi("MetricsOracle").functions["postReport"].decode_arguments(calldata)
    if not arguments or arguments[0][3] != root:
        return None
    header, figures, signatures = arguments
    return PostedCall(ReportHeader(*header), tuple(figures), signatures)


def signed_reports(call: PostedCall) -> list[SignedReport]:
    """The report, once with each of its signatures."""
    header, signatures = call.header, call.signatures
    return [
        SignedReport(
            header.reporter_set_id,
            Epoch(header.epoch),
            header.round,
            Digest(header.root),
            call.figures,
            Signature(signatures[at : at + SIGNATURE_BYTES]),
        )
        for at in range(0, len(signatures), SIGNATURE_BYTES)
    ]


def signers(system: System, call: PostedCall) -> list[Address]:
    """The address behind each signature, in order."""
    digest = Digest(bytes(system.oracle.reportDigest(astuple(call.header), list(call.figures))))
    return [recover(digest, report.signature) for report in signed_reports(call)]
