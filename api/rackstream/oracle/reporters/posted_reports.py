"""Reads posted reports back from the chain: their Merkle root, calldata and signers."""

from collections.abc import Mapping
from dataclasses import astuple
from typing import Any

from rackstream.chain.contracts.core import decode_post_report
from rackstream.chain.platform import Platform
from rackstream.chain.views import PostedCall
from rackstream.domain.errors import NotFound, ReportNotFound
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.signatures import recover
from rackstream.domain.telemetry.equivocation import SignedReport, split_signatures
from rackstream.domain.types import Address, ClusterId, Digest, Epoch


async def root_of(platform: Platform, cluster_id: int, epoch: int) -> Digest:
    """Find the Merkle root of the report that has a cluster's epoch. Raises ReportNotFound."""
    root = None
    async for event in platform.oracle.newest_first(
        ["ReportPosted", "FiguresPosted"], from_block=platform.block_of("MetricsOracle")
    ):
        if event.fields["epoch"] != epoch:
            continue
        # Newest first: ReportPosted comes before the FiguresPosted of the same report.
        if event.name == "ReportPosted":
            root = Digest(event.fields["root"])
        elif event.fields["clusterId"] == cluster_id and root is not None:
            return root
    raise ReportNotFound(ClusterId(cluster_id), Epoch(epoch))


async def posting_transaction(platform: Platform, root: Digest) -> Mapping[str, Any]:
    """Find the transaction that posted the report with this root. Raises NotFound."""
    async for event in platform.oracle.newest_first(
        ["ReportPosted"], from_block=platform.block_of("MetricsOracle"), first_indexed=to_hex(root)
    ):
        log = event.log
        if found := await platform.client.past_transaction(log.tx_hash, log.block_number):
            return found
    raise NotFound(
        f"no report with the Merkle root {to_hex(root)} was posted on chain", value=to_hex(root)
    )


def decode_call(transaction: Mapping[str, Any], root: Digest, oracle: Address) -> PostedCall | None:
    """Decode a transaction's `postReport` arguments. Return None unless the transaction itself
    calls `postReport` with `root`. For example, a call through another contract gives None."""
    if str(transaction["to"]).lower() != oracle.lower():
        return None
    calldata = bytes.fromhex(str(transaction["input"]).removeprefix("0x"))
    call = decode_post_report(calldata)
    return call if call is not None and call.header.root == root else None


def signed_reports(call: PostedCall) -> list[SignedReport]:
    """Split a posted report into one signed report for each of its signatures."""
    set_id, epoch, round_, root = astuple(call.header)
    return split_signatures(set_id, epoch, round_, root, call.figures, call.signatures)


async def signers(platform: Platform, call: PostedCall) -> list[Address]:
    """Recover the addresses that signed a posted report, in order."""
    digest = Digest(await platform.oracle.report_digest(call.header, call.figures))
    return [recover(digest, report.signature) for report in signed_reports(call)]
