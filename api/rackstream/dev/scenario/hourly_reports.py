"""Signs a cluster's hourly reports and packs a day of them into one transaction.

The oracle needs every hour in order, so simulating years takes tens of thousands of reports. With
one transaction per report, most of the time would go to overhead. So each transaction deploys a
throwaway contract, whose constructor posts a whole day's reports to the oracle.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from rackstream.dev.scenario.plan import BPS, HOUR
from rackstream.dev.scenario.quiet_chain import PlannedCall
from rackstream.domain.signing.eip712 import Eip712Domain, word
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.reports import ClusterReport, report_message
from rackstream.types import Address, ClusterId, Digest, Epoch

_POST: Final = keccak256(b"postReport((uint32,uint32,uint32,bytes32),uint256[],bytes)")[:4]
_SIZE: Final = 4 + 12 * 32
"""The size in bytes of a `postReport` call with one cluster's figures and one signature."""


def _relay(oracle: str) -> bytes:
    """Build bytecode that splits the data appended to it into calls of _SIZE bytes, and sends each
    call to the oracle. It reverts if any call fails."""
    size = b"\x61" + _SIZE.to_bytes(2)

    def code(end: int, failed: int, length: int) -> bytes:
        return b"".join(
            (
                b"\x61" + length.to_bytes(2) + b"\x5b",  # where = length; loop:
                b"\x80\x38\x14\x61" + end.to_bytes(2) + b"\x57",  # if where == codesize: end
                size + b"\x81\x5f\x39",  # copy a call's data
                b"\x5f\x5f" + size + b"\x5f\x5f\x73" + bytes.fromhex(oracle[2:]) + b"\x5a\xf1",
                b"\x15\x61" + failed.to_bytes(2) + b"\x57",  # if it failed: failed
                size + b"\x01\x60\x03\x56",  # where += size; repeat
                b"\x5b\x5f\x5f\xf3",  # end: an empty contract
                b"\x5b\x3d\x5f\x5f\x3e\x3d\x5f\xfd",  # failed: with the oracle's error
            )
        )

    length = len(code(0, 0, 0))
    return code(length - 12, length - 8, length)


@dataclass(frozen=True)
class HourlyReports:
    """Signs one cluster's reports, as the only reporter in the set."""

    domain: Eip712Domain
    reporter: Signer
    set_id: int
    cluster_id: ClusterId
    gpus: int

    def post(
        self, sender: Address, first: int, count: int, energy_wh: int, *, busy_bps: int, down: bool
    ) -> PlannedCall:
        """Build one transaction that posts `count` epochs' reports, all with the same figures."""
        seconds = self.gpus * HOUR
        available = 0 if down else seconds
        used = available * busy_bps // BPS
        figures = ClusterFigures(
            cluster_id=self.cluster_id,
            energy_wh=energy_wh,
            contracted_gpu_seconds=seconds,
            available_gpu_seconds=available,
            busy_gpu_seconds=used,
            billable_gpu_seconds=used,
        )
        report = ClusterReport(figures, Digest(bytes(32)))
        packed = figures.pack()
        calls = [self._call(Epoch(epoch), report, packed) for epoch in range(first, first + count)]
        oracle = self.domain.verifying_contract
        return PlannedCall(
            sender, None, _relay(oracle) + b"".join(calls), "MetricsOracle.postReport"
        )

    def _call(self, epoch: Epoch, report: ClusterReport, packed: int) -> bytes:
        # The root of a tree with one leaf is the leaf.
        root = report.leaf(epoch)
        digest = report_message(self.domain, self.set_id, epoch, 0, root, [packed]).digest
        signature = self.reporter.sign(digest)
        words = (self.set_id, epoch, 0, int.from_bytes(root), 6 * 32, 8 * 32, 1, packed)
        padded = word(len(signature)) + signature.ljust(96, b"\0")
        return _POST + b"".join(map(word, words)) + padded
