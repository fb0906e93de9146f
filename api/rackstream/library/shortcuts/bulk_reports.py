"""Signs hourly reports without samples, and packs a day of them into one transaction.

The oracle needs every hour in order, so simulating years takes tens of thousands of reports. With
one transaction per report, most of the time would go to overhead. So each transaction deploys a
throwaway contract, whose constructor posts a whole day's reports to the oracle.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.domain.signing.eip712 import Eip712Domain, word
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.merkle import merkle_root
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.reports import ClusterReport, report_message
from rackstream.domain.types import Digest, Epoch

_POST: Final = keccak256(b"postReport((uint32,uint32,uint32,bytes32),uint256[],bytes)")[:4]
_NO_SAMPLES: Final = Digest(bytes(32))


def _relay(oracle: str, call_bytes: int) -> bytes:
    """Build bytecode that splits the data appended to it into calls of `call_bytes`, and sends each
    call to the oracle. It reverts if any call fails."""
    size = b"\x61" + call_bytes.to_bytes(2)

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
class BulkReports:
    """Signs reports as the only reporter in the set."""

    domain: Eip712Domain
    reporter: Signer
    set_id: int

    def creation_code(self, first: int, hours: Sequence[Sequence[ClusterFigures]]) -> bytes:
        """Build the code that posts one report for each hour, from the epoch `first` on."""
        calls = [self._call(Epoch(epoch), hour) for epoch, hour in enumerate(hours, first) if hour]
        # Solidity ignores the padding at the end of a call.
        size = max(map(len, calls), default=0)
        padded = (call.ljust(size, b"\0") for call in calls)
        return _relay(self.domain.verifying_contract, size) + b"".join(padded)

    def _call(self, epoch: Epoch, clusters: Sequence[ClusterFigures]) -> bytes:
        """Encode `postReport` by hand: the ABI encoder would take most of a simulation's time."""
        root = merkle_root(ClusterReport(metrics, _NO_SAMPLES).leaf(epoch) for metrics in clusters)
        # A packed word begins with its cluster's id, by which the oracle wants them sorted.
        figures = sorted(metrics.pack() for metrics in clusters)
        message = report_message(self.domain, self.set_id, epoch, 0, root, figures)
        signature = self.reporter.sign(message.digest)
        header = (self.set_id, epoch, 0, int.from_bytes(root))
        offsets = (6 * 32, (7 + len(figures)) * 32)
        words = (*header, *offsets, len(figures), *figures, len(signature))
        return _POST + b"".join(map(word, words)) + signature.ljust(96, b"\0")
