"""Checks a reporter's answer about an epoch against the chain, without trusting the reporter.

1. The contract has a report with this root, epoch and reporter set.
2. Under the report's Merkle root are the cluster's metrics and sample root, as in the answer.
3. The contract uses these metrics, or they are pending. If it uses other metrics, events on chain
   must explain why: the energy was reported too late, or there was a dispute.
4. Registered reporters signed the report. The signatures are read from the transaction that posted
   it. Their number is not checked here, because the contract checked it then.
5. The requested samples are included under the samples' root.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

import httpx

from rackstream.base.http.body_limit import BULK_MAX_BYTES
from rackstream.base.http.limited import AsyncLimitedClient
from rackstream.chain.contracts import ZERO_ADDRESS
from rackstream.chain.platform import Platform
from rackstream.domain.errors import InvalidInput, Malformed, NotFound, reason_of
from rackstream.domain.formatting import percent
from rackstream.domain.signing.codec import parse_digest, parse_hex, parse_uint, to_hex
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.manifest_pages import MAX_DEPTH
from rackstream.domain.types import UINT32_MAX, UINT256_MAX, ClusterId, Digest
from rackstream.oracle.reporters import posted_reports
from rackstream.oracle.reporters.figures import describe_figures


@dataclass(frozen=True)
class Check:
    what: str
    holds: bool


class Binding(NamedTuple):
    """The Merkle proof that a report contains a cluster's metrics and sample root. The fields are
    the arguments of `MetricsOracle.verifyFigures`, in order."""

    root: Digest
    epoch: int
    figures: int
    sample_root: Digest
    proof: list[Digest]


class ProvenSample(NamedTuple):
    """A sample's fields in the order of Sample.sol, and its Merkle proof."""

    sample: tuple[bytes, int, int, int, int, int]
    proof: list[Digest]


async def fetch(
    url: str, cluster_id: int, epoch: int, gpu: str | None = None, at_ms: int | None = None
) -> dict[str, Any]:
    """Request an epoch's report from the reporter at `url`.

    With `gpu`, the answer includes proofs of that GPU's first and last sample, or of the one at
    `at_ms`. Raises NotFound with the reporter's message, or InvalidInput if the answer is not JSON.
    """
    parameters = {"gpu": gpu, "atMs": at_ms}
    return await _answer(
        url,
        f"/v1/clusters/{cluster_id}/reports/{epoch}",
        {name: value for name, value in parameters.items() if value is not None},
    )


async def fetch_gpus(url: str, cluster_id: int, root: bytes) -> GpuSet:
    """Download the GPU manifest with this Merkle root from the reporter at `url`.

    Raises the errors of `fetch`, and InvalidInput if the manifest has another root.
    """
    path = f"/v1/clusters/{cluster_id}/gpus"
    records: list[GpuRecord] = []
    page = 0
    pages = 1
    while page < pages:
        answer = await _answer(url, path, {"root": "0x" + root.hex(), "page": page})
        records += GpuSet.from_json(answer)
        page = page + 1
        pages = parse_uint(answer.get("pages", 1), "pages", 2**MAX_DEPTH)
    gpus = GpuSet(ClusterId(cluster_id), records)
    if gpus.root != root:
        raise InvalidInput(
            f"{url} returned a GPU manifest with Merkle root 0x{gpus.root.hex()}, expected"
            f" 0x{root.hex()}: try another reporter",
            value=gpus.root,
            limit=root,
        )
    return gpus


def binding(report: Mapping[str, Any]) -> Binding:
    """Parse the Merkle proof in a reporter's answer. Raises InvalidInput if it is malformed."""
    bound = report.get("boundFigures")
    return Binding(
        parse_digest(report.get("root"), "root"),
        parse_uint(report.get("epoch"), "epoch", UINT32_MAX),
        parse_uint(report.get("packedFigures") if bound is None else bound, "figures", UINT256_MAX),
        parse_digest(report.get("sampleRoot"), "sampleRoot"),
        _proof(report.get("proof"), "proof"),
    )


def samples(report: Mapping[str, Any]) -> list[ProvenSample]:
    """Parse the samples in a reporter's answer. Raises InvalidInput if they are malformed."""
    entries = report.get("samples") or []
    if not isinstance(entries, list) or not all(isinstance(entry, Mapping) for entry in entries):
        raise Malformed("samples", entries, "a list of objects")
    return [_proven(entry) for entry in entries]


def require_subject(report: Mapping[str, Any], cluster_id: int, epoch: int) -> None:
    """Raise InvalidInput if the report is for another cluster or epoch, even with valid proofs."""
    bound = binding(report)
    found = ClusterFigures.unpack(bound.figures).cluster_id, bound.epoch
    if found != (cluster_id, epoch):
        raise InvalidInput(
            f"the reporter answered for cluster {found[0]} in epoch {found[1]}, not for cluster"
            f" {cluster_id} in epoch {epoch}",
            value=found,
            limit=(cluster_id, epoch),
        )


async def verify(platform: Platform, report: Mapping[str, Any]) -> list[Check]:
    """Check a reporter's answer against the chain. Raises InvalidInput if a field is malformed."""
    bound = binding(report)
    root = bound.root
    epoch = bound.epoch
    set_id = parse_uint(report.get("reporterSetId"), "reporterSetId", UINT32_MAX)
    packed = parse_uint(report.get("packedFigures"), "packedFigures", UINT256_MAX)
    record = await platform.oracle.report(root)
    cluster_id = ClusterFigures.unpack(bound.figures).cluster_id
    transaction = await _transaction(platform, report, root)
    return [
        Check(
            f"report {to_hex(root)} of epoch {epoch} by reporter set {set_id} is on chain",
            (record.epoch, record.reporter_set_id) == (epoch, set_id) and epoch > 0,
        ),
        Check(
            f"its root commits to the returned metrics of cluster {cluster_id} and its samples",
            await platform.oracle.read("verifyFigures", *bound),
        ),
        await _check_counted(platform, bound, packed, int(transaction["blockNumber"], 16)),
        *await _check_signers(platform, root, transaction),
        *[await _check_sample(platform, bound, sample) for sample in samples(report)],
    ]


async def _transaction(
    platform: Platform, report: Mapping[str, Any], root: Digest
) -> Mapping[str, Any]:
    """Fetch the transaction that posted a report. Nodes index only recent transactions by hash, so
    an old one is found through its event."""
    named = parse_digest((report.get("transaction") or {}).get("hash"), "transaction.hash")
    found = await platform.client.request("eth_getTransactionByHash", [to_hex(named)])
    return found or await posted_reports.posting_transaction(platform, root)


async def _check_counted(platform: Platform, bound: Binding, packed: int, from_block: int) -> Check:
    """Check that the contract uses the reporter's metrics, or that events explain any
    difference."""
    figures = ClusterFigures.unpack(bound.figures)
    events = platform.oracle.newest_first(
        ["FiguresPosted", "FiguresFinal", "EnergyLapsed", "FiguresHeld", "FiguresSettled"],
        from_block=from_block,
        first_indexed=figures.cluster_id,
    )
    of_epoch = [event async for event in events if event.fields["epoch"] == bound.epoch]
    posted: dict[str, list[int]] = {}
    for event in reversed(of_epoch):
        if event.name != "EnergyLapsed":
            posted.setdefault(event.name, []).append(int(event.fields["figures"]))
    is_late = any(event.name == "EnergyLapsed" for event in of_epoch)
    taken = replace(figures, energy_wh=0).pack() if is_late else bound.figures
    settled = posted.get("FiguresSettled", [])
    counted = settled[-1] if settled else taken
    what = "the contract uses exactly these metrics"
    if is_late:
        what = "the contract uses these metrics without energy, which was reported too late"
    if counted != taken:
        what = (
            "the contract uses other metrics since a dispute was settled:"
            f" {describe_figures(ClusterFigures.unpack(counted))}"
        )
    elif settled:
        what += "; a dispute confirmed them"
    elif "FiguresHeld" in posted:
        what = "the metrics are disputed: the contract uses none until the dispute is settled"
    as_reported = posted.get("FiguresPosted", []) + posted.get("FiguresHeld", [])
    finals = posted.get("FiguresFinal", [])
    return Check(
        what,
        bool(as_reported or finals)
        and set(as_reported) <= {taken}
        and set(finals) <= {counted}
        and packed == counted,
    )


async def _check_signers(
    platform: Platform, root: Digest, transaction: Mapping[str, Any]
) -> list[Check]:
    """Check that registered reporters signed the report. Skipped if it was posted through another
    contract, because the signatures are then not in the transaction's own arguments."""
    call = posted_reports.decode_call(transaction, root, platform.oracle.address)
    if call is None:
        return []
    signers = await posted_reports.signers(platform, call)
    registry = platform.contract("ReporterRegistry")
    operators = {await registry.read("operatorOf", signer) for signer in signers} - {ZERO_ADDRESS}
    keys = ", ".join(signers)
    what = f"{len(signers)} different registered operators signed it, with the keys {keys}"
    return [Check(what, len(operators) == len(signers))]


async def _check_sample(platform: Platform, bound: Binding, proven: ProvenSample) -> Check:
    gpu, at_ms, busy, billable, energy, _ = proven.sample
    return Check(
        f"a sample of GPU 0x{gpu.hex()} is included: at {at_ms} ms, {percent(busy, 10_000)} busy,"
        f" {percent(billable, 10_000)} billable, energy counter {energy:,} mJ",
        await platform.oracle.read(
            "verifySample", bound.root, bound.epoch, bound.figures, bound.proof, *proven
        ),
    )


def _proven(entry: Mapping[str, Any]) -> ProvenSample:
    sample = entry.get("sample")
    if not isinstance(sample, Mapping):
        raise Malformed("sample", sample, "an object")
    at_ms, busy, billable, energy, xid = (
        parse_uint(sample.get(field), field, UINT256_MAX)
        for field in ("atMs", "busyBps", "billableBps", "energyMj", "xid")
    )
    gpu = parse_hex(sample.get("gpu"), "gpu", 32)
    return ProvenSample(
        (gpu, at_ms, busy, billable, energy, xid), _proof(entry.get("proof"), "proof")
    )


def _proof(nodes: object, field: str) -> list[Digest]:
    if not isinstance(nodes, list):
        raise Malformed(
            field,
            nodes,
            "a list of hashes. The reporter may not have all of that hour's samples yet: try again"
            " later",
        )
    return [parse_digest(node, field) for node in nodes]


async def _answer(url: str, path: str, parameters: Mapping[str, Any]) -> dict[str, Any]:
    try:
        async with AsyncLimitedClient(max_bytes=BULK_MAX_BYTES, timeout=30) as client:
            response = await client.get(url.rstrip("/") + path, params=dict(parameters))
        content = response.json()
    except (httpx.HTTPError, httpx.InvalidURL, ValueError) as error:
        raise InvalidInput(
            f"the reporter at {url} gave no valid answer: {reason_of(error)}", value=url
        ) from error
    if not isinstance(content, dict):
        raise InvalidInput(f"the reporter at {url} gave no valid answer: no JSON object", value=url)
    if response.status_code != httpx.codes.OK:
        raise NotFound(str(content.get("detail", response.status_code)), value=path)
    return content
