"""ReportSigner: reports are stored before they are signed, and a failing signer changes nothing."""

from dataclasses import replace
from typing import cast

import pytest

from rackstream.base.store.agreements import AgreementStore
from rackstream.base.store.database import Database
from rackstream.domain.errors import ProposalRefused
from rackstream.domain.signing.eip712 import TypedMessage, oracle_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import epoch_end
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.reports import ClusterReport
from rackstream.domain.types import (
    LOCAL_CHAIN_ID,
    ZERO_DIGEST,
    Address,
    ClusterId,
    Epoch,
    Signature,
)
from rackstream.kit.service.transactions.remote_signer import SignerUnavailable
from rackstream.kit.service.transactions.signers import LocalSigner
from rackstream.oracle.server.peers.proposals import ClusterProposal, Proposal
from rackstream.oracle.server.quorum.report_signer import ReportSigner
from rackstream.oracle.server.samples.ingest import Ingest
from tests.support.clock import ManualClock

KEY = Signer(b"\x05" * 32)
DOMAIN = oracle_domain(LOCAL_CHAIN_ID, Address("0x" + "22" * 20))
CLUSTER, EPOCH, SET_ID = ClusterId(1), Epoch(472_222), 3


def proposal_of(energy_wh: int, round_: int = 0) -> Proposal:
    figures = ClusterFigures(CLUSTER, energy_wh, 3_600, 3_600, 0, 0)
    return Proposal(
        SET_ID, EPOCH, round_, (ClusterProposal((), ClusterReport(figures, ZERO_DIGEST)),)
    )


PROPOSAL, CONFLICTING_PROPOSAL = proposal_of(700), proposal_of(701)


class LossySigner(LocalSigner):
    """A signer whose answers are lost. Records what was promised when it was called."""

    def __init__(self, store: AgreementStore) -> None:
        super().__init__(KEY)
        self.store = store
        self.loses_answers = True
        self.requests: list[bytes] = []
        self.promised_before: list[bytes] = []

    async def sign(self, message: TypedMessage) -> Signature:
        self.requests.append(message.digest)
        self.promised_before = [one.root for one in await self.store.promised(SET_ID, EPOCH)]
        if self.loses_answers:
            raise SignerUnavailable("signer.example", "no answer within 4 s")
        return await super().sign(message)


class Closed:
    """Records the epochs that accept no more samples."""

    def __init__(self) -> None:
        self.epochs: list[tuple[ClusterId, Epoch]] = []

    async def close(self, clusters: list[ClusterId], epoch: Epoch) -> None:
        self.epochs += [(cluster_id, epoch) for cluster_id in clusters]


class Setup:
    def __init__(self, database: Database) -> None:
        self.store = AgreementStore(database)
        self.signer = LossySigner(self.store)
        self.closed = Closed()
        self.report_signer = self._new()

    def _new(self) -> ReportSigner:
        return ReportSigner(
            signer=self.signer,
            domain=DOMAIN,
            clock=ManualClock(1_700_000_000_000),
            store=self.store,
            ingest=cast(Ingest, self.closed),
        )

    def restart(self) -> None:
        self.report_signer = self._new()

    async def sign_and_lose_answer(self, proposal: Proposal = PROPOSAL) -> None:
        with pytest.raises(SignerUnavailable):
            await self.report_signer.sign(proposal)


@pytest.fixture
def setup(database: Database) -> Setup:
    return Setup(database)


async def test_sign__signer_called__report_stored_before(setup):
    setup.signer.loses_answers = False
    signature = await setup.report_signer.sign(PROPOSAL)
    assert signature == KEY.sign(PROPOSAL.report.digest(DOMAIN))
    assert setup.signer.promised_before == [PROPOSAL.root]
    assert [one.signature for one in await setup.report_signer.signed_in(SET_ID, EPOCH)] == [
        signature
    ]
    assert setup.closed.epochs == [(CLUSTER, EPOCH)]


async def test_sign__called_again__signed_once(setup):
    setup.signer.loses_answers = False
    first = await setup.report_signer.sign(PROPOSAL)
    setup.restart()
    assert await setup.report_signer.sign(PROPOSAL) == first
    assert len(setup.signer.requests) == 1


async def test_sign__answer_lost__no_other_report_of_the_round_is_signed(setup):
    await setup.sign_and_lose_answer()
    setup.restart()
    setup.signer.loses_answers = False
    with pytest.raises(ProposalRefused) as refusal:
        await setup.report_signer.sign(CONFLICTING_PROPOSAL)
    assert refusal.value.reason == "signed-another"
    assert setup.signer.requests == [PROPOSAL.report.digest(DOMAIN)]
    # Peers only receive signed reports.
    assert await setup.report_signer.signed_in(SET_ID, EPOCH) == []


async def test_sign__answer_lost__the_same_report_is_signed_later(setup):
    await setup.sign_and_lose_answer()
    await setup.sign_and_lose_answer()
    setup.restart()
    assert (
        await setup.report_signer.promised_in(
            SET_ID, EPOCH, round_=0, clusters=frozenset({CLUSTER})
        )
        == PROPOSAL
    )
    setup.signer.loses_answers = False
    assert await setup.report_signer.sign(PROPOSAL) == KEY.sign(PROPOSAL.report.digest(DOMAIN))


async def test_sign__answer_lost__another_report_of_the_next_round_is_signed(setup):
    await setup.sign_and_lose_answer()
    setup.signer.loses_answers = False
    later = replace(CONFLICTING_PROPOSAL, round=1)
    assert await setup.report_signer.sign(later) == KEY.sign(later.report.digest(DOMAIN))


async def test_restore_closed__promised_and_not_signed__accepts_no_more_samples(setup):
    await setup.sign_and_lose_answer()
    setup.closed.epochs.clear()
    setup.restart()
    await setup.report_signer.restore_closed(SET_ID, {CLUSTER: EPOCH})
    assert setup.closed.epochs == [(CLUSTER, EPOCH)]


@pytest.mark.parametrize(
    ("set_id", "is_closed"), [(SET_ID, True), (SET_ID + 1, True), (SET_ID + 2, False)]
)
async def test_restore_closed__promised_for_the_previous_set__accepts_no_more_samples(
    setup, set_id, is_closed
):
    """After a change of the set, the chain accepts reports of the previous one for an hour."""
    setup.signer.loses_answers = False
    await setup.report_signer.sign(PROPOSAL)
    setup.closed.epochs.clear()
    setup.restart()
    await setup.report_signer.restore_closed(set_id, {CLUSTER: EPOCH})
    assert setup.closed.epochs == ([(CLUSTER, EPOCH)] if is_closed else [])


@pytest.mark.parametrize(
    ("reporters", "abstained_rounds"),
    [
        pytest.param(1, 2, id="alone: a short pause"),
        pytest.param(3, 2, id="needed for the quorum: a short pause"),
        pytest.param(4, 60, id="the others have a quorum: an hour"),
    ],
)
async def test_sign__hour_that_ended_before_a_restore__only_in_a_later_round(
    setup, reporters, abstained_rounds
):
    """The restore happens 300 s after the hour, in round 5."""
    setup.signer.loses_answers = False
    setup.report_signer.abstain(forgotten_at=epoch_end(EPOCH) + 300, reporters=reporters)

    with pytest.raises(ProposalRefused, match="may have signed"):
        await setup.report_signer.sign(replace(PROPOSAL, round=5 + abstained_rounds))

    assert not setup.signer.requests
    assert await setup.report_signer.sign(replace(PROPOSAL, round=6 + abstained_rounds))
    assert setup.report_signer.may_sign(Epoch(EPOCH + 1), round_=0)


async def test_sign__hour_that_ended_before_a_start__only_in_a_round_that_had_not_begun(setup):
    """The start is 300 s after the hour, in round 5."""
    setup.signer.loses_answers = False
    setup.report_signer.skip_current_rounds(started_at=epoch_end(EPOCH) + 300)

    with pytest.raises(ProposalRefused, match="may have signed"):
        await setup.report_signer.sign(replace(PROPOSAL, round=6))

    assert await setup.report_signer.sign(replace(PROPOSAL, round=7))
    assert setup.report_signer.may_sign(Epoch(EPOCH + 1), round_=0)
