"""Disputes without reporter processes: the test signs the reports and builds the answers."""

from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Any, NamedTuple

from ape import chain
from ape.api import AccountAPI
from eth_typing import Hash32

from rackstream.chain.platform import Platform
from rackstream.domain.signing.codec import to_hex
from rackstream.oracle.reporters import messages, posted_reports, reader
from rackstream.oracle.reporters.plans import disputes
from tests.support.chain.ape_chain import query_chain
from tests.support.contracts.oracle import GRACE_SECONDS, Figures, Report, end_of
from tests.support.contracts.reporters import Operators, key_of
from tests.support.contracts.system import System
from tests.support.deployments.record import Record


class Subject(NamedTuple):
    cluster_id: int
    epoch: int

    def __str__(self) -> str:
        """As the commands take it."""
        return f"{self.cluster_id} --epoch {self.epoch}"


class PlanRunner(Record):
    """A record for disputes. It works in a thread, so that coroutines can use it too."""

    def read(self, reader: Callable[[Platform], Awaitable[Any]]) -> Any:
        # Without the check of the node's history: a stage's record does not have the true blocks.
        def read(client):
            return reader(Platform(client, self.deployment))

        with ThreadPoolExecutor(1) as thread:
            return thread.submit(query_chain, self.chain_id, read).result()

    def operator(self, address: Any) -> reader.Operator:
        return self.read(lambda platform: reader.read_operator(platform, address))

    def dispute(self, subject: Subject) -> Any:
        return self.read(lambda platform: reader.read_dispute(platform, *subject))

    def lines(self, subject: Subject) -> list[str]:
        case = self.read(lambda platform: reader.read_case(platform, *subject))
        return list(messages.describe_case(case))

    def penalise(self, sender: AccountAPI, subject: Subject) -> list[reader.Penalty]:
        """Collect the penalties; returns the new ones."""
        count = len(self.send(sender, disputes.penalise, *subject).mined)
        paid = self.read(lambda platform: reader.read_case(platform, *subject)).penalties
        return list(paid[len(paid) - count :])

    def pay(self, sender: AccountAPI, account: AccountAPI) -> int:
        sent = self.send(sender, disputes.pay_rewards, account.address)

        async def paid(platform: Platform) -> int:
            return disputes.paid_usd6(platform, sent)

        return self.read(paid)


@dataclass(frozen=True)
class DisputeSetup:
    """A live cluster, three reporters with bonds, and a dispute window."""

    plan_runner: PlanRunner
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
    ) -> Subject:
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
        return Subject(self.cluster_id, epoch)

    def told(
        self, subject: Subject, bound: Figures, counted: Figures | None = None
    ) -> dict[str, Any]:
        """The answer of a reporter that knows the report's Merkle tree."""
        under = self.report(bound, subject.epoch)
        root = self.plan_runner.read(lambda platform: posted_reports.root_of(platform, *subject))
        posted = self.plan_runner.read(
            lambda platform: posted_reports.posting_transaction(platform, root)
        )
        return {
            "root": to_hex(root),
            "epoch": subject.epoch,
            "reporterSetId": under.set_id,
            "packedFigures": str((counted or bound).word),
            "boundFigures": None if counted is None else str(bound.word),
            "sampleRoot": to_hex(under.sample_root(0)),
            "proof": [to_hex(node) for node in under.proof(0)],
            "transaction": {"hash": posted["hash"]},
        }
