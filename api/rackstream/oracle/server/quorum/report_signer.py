"""Signs reports, and ensures that this reporter never signs conflicting reports in one round."""

import asyncio
from dataclasses import dataclass

from rackstream.base.clock import Clock
from rackstream.base.store.agreements import AgreementStore, PromisedRoot, SignedRoot
from rackstream.domain.errors import ProposalRefused
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.telemetry.reports import quorum
from rackstream.domain.telemetry.rounds import round_at
from rackstream.domain.types import EPOCH_SECONDS, ROUND_SECONDS, ClusterId, Epoch, Signature
from rackstream.kit.service.transactions.signers import SigningAccount
from rackstream.oracle.server.peers.proposals import Proposal, restore
from rackstream.oracle.server.samples.ingest import Ingest


@dataclass(kw_only=True, eq=False, repr=False)
class ReportSigner:
    """Signs at most one report for each cluster, epoch and round.

    1. Record a *promise* to sign this report, and stop accepting samples for its epoch. The record
       comes first, because a remote signer may produce a signature whose answer is then lost.
    2. Sign, and store the signature before returning it.

    A database restored from a backup may lack promises. So a start skips the current rounds, and a
    known restore abstains for longer.

    In a later round, this reporter may sign a different report. Otherwise a proposer that crashed
    would block the epoch forever. If several reports get a quorum, the first one posted counts.

    `domain` comes from `oracle_domain`.
    """

    signer: SigningAccount
    domain: Eip712Domain
    clock: Clock
    store: AgreementStore
    ingest: Ingest

    def __post_init__(self) -> None:
        self._lock = asyncio.Lock()
        self._forgotten_at = 0
        self._abstains_until = 0

    def abstain(self, forgotten_at: int, reporters: int) -> None:
        """After a database restore, pause signing for the epochs that ended by `forgotten_at`. The
        reporter may have lost the record of a signature, and must not sign twice in one round.

        The pause lasts an hour, so that the other reporters can post those reports. If the others
        cannot form a quorum without this reporter, the pause lasts only two rounds. Signing resumes
        with the first round after the pause.
        """
        is_needed = quorum(reporters) >= reporters
        pause_seconds = 2 * ROUND_SECONDS if is_needed else EPOCH_SECONDS
        self._forgotten_at = forgotten_at
        self._abstains_until = forgotten_at + pause_seconds

    def skip_current_rounds(self, started_at: int) -> None:
        """Any start may follow a restore that nobody has declared. Then only the rounds until now
        can have a forgotten signature. The margin is for a clock that was set back."""
        self._forgotten_at = max(self._forgotten_at, started_at)
        self._abstains_until = max(self._abstains_until, started_at + ROUND_SECONDS)

    def may_sign(self, epoch: Epoch, round_: int) -> bool:
        """Whether this round is outside the pause in signing that `abstain` starts."""
        is_later = epoch_end(epoch) > self._forgotten_at
        return is_later or round_ > round_at(self._abstains_until, epoch)

    async def sign(self, proposal: Proposal) -> Signature:
        """Sign the proposal's report. Repeated calls return the same signature.

        Raises:
            ProposalRefused: With the reason `signed-another`. This reporter has promised, or may
                have promised, another report for one of these clusters in this epoch and round.
            Unavailable: The signer is unavailable. The report stays promised.
        """
        set_id = proposal.reporter_set_id
        epoch = proposal.epoch
        round_ = proposal.round
        root = proposal.root
        async with self._lock:
            promised = await self.store.promised(set_id, epoch)
            in_round = [promise for promise in promised if promise.round == round_]
            self._refuse_another(proposal, in_round)
            for signed in await self.store.signed(set_id, epoch):
                if (signed.round, signed.root) == (round_, root):
                    return signed.signature
            if not self.may_sign(epoch, round_):
                message = (
                    f"this reporter has just started, and may have signed epoch {epoch} before a"
                    " restore: it will not risk signing a conflicting report"
                )
                raise ProposalRefused("signed-another", message, value=to_hex(root))
            promise = PromisedRoot(
                reporter_set_id=set_id,
                epoch=epoch,
                round=round_,
                root=root,
                content=proposal.content,
            )
            await self.store.promise(promise, self.clock.now_ms())
            await self.ingest.close([cluster.cluster_id for cluster in proposal.clusters], epoch)
            signature = await self.signer.sign(proposal.report.message(self.domain))
            await self.store.add_signature(
                SignedRoot(
                    reporter_set_id=set_id,
                    epoch=epoch,
                    round=round_,
                    root=root,
                    signature=signature,
                    content=proposal.content,
                ),
                self.clock.now_ms(),
            )
            return signature

    async def promised_in(
        self, reporter_set_id: int, epoch: Epoch, round_: int, clusters: frozenset[ClusterId]
    ) -> Proposal | None:
        """Find the proposal for any of these clusters that this reporter promised in this round."""
        for promise in await self.store.promised(reporter_set_id, epoch):
            if promise.round == round_:
                proposal = restore(reporter_set_id, epoch, round_, promise.content)
                if clusters & {cluster.cluster_id for cluster in proposal.clusters}:
                    return proposal
        return None

    async def signed_in(self, reporter_set_id: int, epoch: Epoch) -> list[SignedRoot]:
        return await self.store.signed(reporter_set_id, epoch)

    async def restore_closed(
        self, reporter_set_id: int, next_epochs: dict[ClusterId, Epoch]
    ) -> None:
        """After a restart, stop accepting samples for epochs whose report this reporter promised.

        Promises made in the previous reporter set count too, because the chain still accepts its
        reports.
        """
        for epoch in set(next_epochs.values()):
            for set_id in (reporter_set_id - 1, reporter_set_id):
                for promise in await self.store.promised(set_id, epoch):
                    proposal = restore(
                        reporter_set_id=set_id,
                        epoch=epoch,
                        round_=promise.round,
                        content=promise.content,
                    )
                    await self.ingest.close([part.cluster_id for part in proposal.clusters], epoch)

    def _refuse_another(self, proposal: Proposal, promised: list[PromisedRoot]) -> None:
        clusters = {cluster.cluster_id for cluster in proposal.clusters}
        for promise in promised:
            if promise.root == proposal.root:
                continue
            other = restore(promise.reporter_set_id, promise.epoch, promise.round, promise.content)
            both = clusters & {cluster.cluster_id for cluster in other.clusters}
            if both:
                raise ProposalRefused(
                    "signed-another",
                    f"cluster {min(both)}: this reporter already signed report"
                    f" {to_hex(promise.root)} in round {proposal.round} of epoch"
                    f" {proposal.epoch}, and may not sign a different one",
                    value=to_hex(proposal.root),
                    limit=to_hex(promise.root),
                )
