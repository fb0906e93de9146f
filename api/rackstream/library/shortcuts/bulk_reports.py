"""Signs hourly reports without samples, and packs a day of them into one transaction.

The oracle needs every hour in order, so simulating years takes tens of thousands of reports. With
one transaction per report, most of the time would go to overhead. So each transaction deploys a
throwaway contract, whose constructor posts a whole day's reports to the oracle.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from rackstream.base.keys import well_known_key
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block, Fees
from rackstream.domain.signing.eip712 import Eip712Domain, oracle_domain, word
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.signing.merkle import merkle_root
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.reports import ClusterReport, report_message
from rackstream.domain.types import Digest, Epoch

HOURS_A_BLOCK: Final = 24
"""Energy that is reported more than a day late does not count."""

MAX_CLUSTERS: Final = 10
"""A day's reports and payments of this many clusters always fit into a block."""

REPORTS_GAS: Final = 15_000_000

_REPORTER_INDEX: Final = 20
_TIP_WEI: Final = 10**9
_POST: Final = keccak256(b"postReport((uint32,uint32,uint32,bytes32),uint256[],bytes)")[:4]
_NO_SAMPLES: Final = Digest(bytes(32))


async def find_chain_obstacle(platform: Platform) -> str | None:
    """Say why this chain takes no reports in bulk. Returns None if it does."""
    if await platform.oracle.reporters() != (_local_reporter().address,):
        return "this chain has other reporters than the one that `rackstream.local` starts"
    if await platform.registry.cluster_count() > MAX_CLUSTERS:
        return f"this chain has more than {MAX_CLUSTERS} clusters"
    if not await platform.client.request("hardhat_getAutomine", []):
        return "the node must mine on demand: start Anvil without --block-time and --no-mining"
    return None


def fees_after(newest: Block) -> Fees:
    return Fees(2 * newest.base_fee + _TIP_WEI, _TIP_WEI)


def _local_reporter() -> Signer:
    return Signer(well_known_key(_REPORTER_INDEX))


def _relay(oracle: str, call_bytes: int, *, skips_failed: bool) -> bytes:
    """Build bytecode that splits the data appended to it into calls of `call_bytes`, and sends each
    call to the oracle. It reverts if a call fails, unless `skips_failed` is set."""
    size = b"\x61" + call_bytes.to_bytes(2)

    def code(end: int, failed: int, length: int) -> bytes:
        if_failed = b"\x50" if skips_failed else b"\x15\x61" + failed.to_bytes(2) + b"\x57"
        return b"".join(
            (
                b"\x61" + length.to_bytes(2) + b"\x5b",  # where = length; loop:
                b"\x80\x38\x14\x61" + end.to_bytes(2) + b"\x57",  # if where == codesize: end
                size + b"\x81\x5f\x39",  # copy a call's data
                b"\x5f\x5f" + size + b"\x5f\x5f\x73" + bytes.fromhex(oracle[2:]) + b"\x5a\xf1",
                if_failed,  # drop the result, or if it failed: failed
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

    @classmethod
    async def of(cls, platform: Platform) -> BulkReports:
        """Sign as the reporter of `rackstream.local`."""
        domain = oracle_domain(platform.chain_id, platform.oracle.address)
        return cls(domain, _local_reporter(), await platform.oracle.reporter_set_id())

    def creation_code(
        self, first: int, hours: Sequence[Sequence[ClusterFigures]], *, skips_failed: bool = False
    ) -> bytes:
        """Build the code that posts one report for each hour, from the epoch `first` on."""
        calls = [
            self.call(Epoch(epoch), [ClusterReport(metrics, _NO_SAMPLES) for metrics in hour])
            for epoch, hour in enumerate(hours, first)
            if hour
        ]
        # Solidity ignores the padding at the end of a call.
        size = max(map(len, calls), default=0)
        padded = (call.ljust(size, b"\0") for call in calls)
        relay = _relay(self.domain.verifying_contract, size, skips_failed=skips_failed)
        return relay + b"".join(padded)

    def call(self, epoch: Epoch, clusters: Sequence[ClusterReport]) -> bytes:
        """Encode `postReport` by hand: the ABI encoder would take most of a simulation's time."""
        root = merkle_root(cluster.leaf(epoch) for cluster in clusters)
        # A packed word begins with its cluster's id, by which the oracle wants them sorted.
        figures = sorted(cluster.figures.pack() for cluster in clusters)
        message = report_message(self.domain, self.set_id, epoch, 0, root, figures)
        signature = self.reporter.sign(message.digest)
        header = (self.set_id, epoch, 0, int.from_bytes(root))
        offsets = (6 * 32, (7 + len(figures)) * 32)
        words = (*header, *offsets, len(figures), *figures, len(signature))
        return _POST + b"".join(map(word, words)) + signature.ljust(96, b"\0")
