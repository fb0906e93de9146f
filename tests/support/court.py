"""Disputes without reporter processes: the test signs the reports and builds the answers."""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Any

from ape import chain
from ape.api import AccountAPI
from eth_typing import Hash32

from rackstream.deployment.system import System
from rackstream.domain.signing.codec import to_hex
from rackstream.operations.reporting import disputes, posted_reports
from rackstream.operations.reporting.posted_reports import ClusterEpoch
from tests.support.oracle import GRACE_SECONDS, Figures, Report, end_of
from tests.support.reporters import Operators, key_of


@dataclass(frozen=True)
class Court:
    """A live cluster, three reporters with bonds, and a dispute window."""

    system: System
    operators: Operators
    cluster_id: int
    first_epoch: int
    challenger: AccountAPI
    arbiter: AccountAPI

    def figures(self, **changes: int) -> Figures:
        return Figures(self.cluster_id, **changes)

    def report(self, figures: Figures, epoch: int) -> Report:
        return replace(self.operators.report(epoch), figures=(figures,))

    def post(
        self,
        figures: Figures,
        *,
        bound: Figures | None = None,
        number: int = 0,
        is_late: bool = False,
    ) -> ClusterEpoch:
        """Post figures for the cluster's epoch with this number, signed by all reporters.

        Args:
            bound: Figures for the report's Merkle tree, if they differ.
            is_late: Post them when energy no longer counts.
        """
        epoch = self.first_epoch + number
        report = self.report(figures, epoch)
        root = self.report(bound or figures, epoch).root
        digest = Hash32(report.digest_over(root))
        keys = [key_of(str(account.address)) for account in self.operators.accounts]
        signatures = b"".join(bytes(key.unsafe_sign_hash(digest).signature) for key in keys)
        due_at = end_of(epoch) + (GRACE_SECONDS if is_late else 0)
        if chain.pending_timestamp < due_at:
            chain.pending_timestamp = due_at
        self.system.oracle.postReport(
            (report.set_id, epoch, 0, root), report.words, signatures, sender=self.challenger
        )
        return ClusterEpoch(self.cluster_id, epoch, 0)

    def told(
        self, subject: ClusterEpoch, bound: Figures, counted: Figures | None = None
    ) -> dict[str, Any]:
        """The answer of a reporter that knows the report's Merkle tree."""
        under = self.report(bound, subject.epoch)
        root = posted_reports.root_of(self.system, subject)
        return {
            "root": to_hex(root),
            "epoch": subject.epoch,
            "reporterSetId": under.set_id,
            "packedFigures": str((counted or bound).word),
            "boundFigures": None if counted is None else str(bound.word),
            "sampleRoot": to_hex(under.sample_root(0)),
            "proof": [to_hex(node) for node in under.proof(0)],
            "transaction": {
                "hash": posted_reports.posting_transaction(self.system, root, 0)["hash"]
            },
        }

    def lines(self, subject: ClusterEpoch) -> list[str]:
        return list(disputes.describe(self.system, subject))
