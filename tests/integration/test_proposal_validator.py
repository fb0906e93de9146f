"""ProposalValidator: which proposals with lists of batches a reporter signs. The test plays all
other reporters."""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass, replace
from itertools import chain
from typing import NamedTuple

import httpx
import pytest
import pytest_asyncio

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.chain.views import ReportHeader
from rackstream.domain.signing.codec import parse_hex, to_hex
from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.signing.signatures import Signer, recover
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start, epoch_window_ms
from rackstream.domain.telemetry.figures import epoch_figures
from rackstream.domain.telemetry.reports import ClusterReport
from rackstream.domain.telemetry.samples import SampleSet, SignedBatch
from rackstream.domain.types import LOCAL_CHAIN_ID, ROUND_SECONDS, ClusterId, Digest, Epoch
from rackstream.oracle.server.peers.proposals import ClusterProposal, Proposal
from rackstream.simulate.localnet import dev_accounts
from tests.support.measuring.reporting import (
    AGENTS,
    CLUSTER,
    EARLIER_DEPLOYMENT,
    FIRST_EPOCH,
    GPU_SETS,
    SECOND_CLUSTER,
    ChainState,
    ReporterNetwork,
    batch_of,
    epoch_batches,
    opened,
    proposer,
    samples_of,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")

EPOCH = FIRST_EPOCH
END = epoch_end(EPOCH)
MAX_WATTS = 700
TURN = proposer(EPOCH)
PROPOSER = dev_accounts.REPORTERS[TURN].signer
VALIDATOR = dev_accounts.REPORTERS[(TURN + 1) % 4]


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("validator")) as network:
        network.switch_overs = EARLIER_DEPLOYMENT
        # Nobody listens at the proposer's URL, so the reporter cannot download missing batches.
        await network.up([VALIDATOR], {PROPOSER.address: "http://127.0.0.1:9"})
        yield network


def honest_part(
    batches: Sequence[SignedBatch], chain_state: ChainState, cluster_id: ClusterId = CLUSTER
) -> ClusterProposal:
    """An honest proposer's part for these batches."""
    start_ms, end_ms = epoch_window_ms(EPOCH)
    own = [signed.batch for signed in batches if signed.batch.cluster_id == cluster_id]
    samples = SampleSet(chain.from_iterable(batch.samples for batch in own), start_ms, end_ms)
    figures = epoch_figures(GPU_SETS[cluster_id], EPOCH, samples.samples, MAX_WATTS)
    ids = tuple(sorted(batch.digest(chain_state.domain) for batch in own))
    return ClusterProposal(ids, ClusterReport(figures, samples.root))


class Refusal(NamedTuple):
    reason: str
    is_temporary: bool


@dataclass
class Proposing:
    """Creates honest proposals, with the changes of a test."""

    network: ReporterNetwork
    batches: list[SignedBatch]
    reporter_set_id: int

    @property
    def part(self) -> ClusterProposal:
        return honest_part(self.batches, self.network.stage)

    def proposal(self, *parts: ClusterProposal, epoch: Epoch = EPOCH, round_: int = 0) -> Proposal:
        return Proposal(self.reporter_set_id, epoch, round_, parts or (self.part,))

    async def send(self, proposal: Proposal, signer: Signer = PROPOSER) -> httpx.Response:
        return await self.send_body(self.signed(proposal, signer))

    def signed(self, proposal: Proposal, signer: Signer = PROPOSER) -> bytes:
        domain = oracle_domain(LOCAL_CHAIN_ID, self.network.stage.oracle)
        return proposal.signed_json(signer.sign(proposal.report.digest(domain)))

    async def send_body(self, body: bytes) -> httpx.Response:
        async with httpx.AsyncClient() as client:
            return await client.post(
                self.network.reporters[0].url + "/v1/peer/proposals", content=body
            )

    async def refusal_of(self, proposal: Proposal, signer: Signer = PROPOSER) -> Refusal:
        answer = await self.send(proposal, signer)
        assert answer.status_code == 409, answer.text
        problem = answer.json()
        assert problem["code"] == "proposal-refused"
        return Refusal(problem["reason"], problem["isPassing"])


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def running_epoch(network: ReporterNetwork) -> Proposing:
    """The epoch is not over; the reporter has half of it from each agent of the first cluster."""
    start_ms = epoch_start(EPOCH) * 1_000
    middle_ms = start_ms + 1_800_000
    batches = [
        batch_of(
            network.stage, agent, 1, samples_of(agent, CLUSTER, start_ms, middle_ms), middle_ms
        )
        for agent in AGENTS[:2]
    ]
    await network.move_to(END - 60)
    await network.send(batches)
    return Proposing(network, batches, await network.oracle.reporter_set_id())


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def ended_epoch(running_epoch: Proposing) -> Proposing:
    """The epoch is over; no agent has declared it complete."""
    await running_epoch.network.move_to(END)
    return running_epoch


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def closed_epoch(ended_epoch: Proposing) -> Proposing:
    """Every agent has declared the epoch complete."""
    end_ms = END * 1_000
    declarations = [
        batch_of(ended_epoch.network.stage, agent, 2, [], end_ms) for agent in AGENTS[:2]
    ]
    second = epoch_batches(ended_epoch.network.stage, EPOCH, AGENTS[2:])
    await ended_epoch.network.send([*declarations, *second])
    return replace(ended_epoch, batches=[*ended_epoch.batches, *declarations, *second])


async def test_answer__epoch_not_over__is_refused_temporarily(running_epoch):
    refusal = await running_epoch.refusal_of(running_epoch.proposal())
    assert refusal == Refusal("not-over", is_temporary=True)


async def test_answer__other_reporter_set__is_refused_temporarily(ended_epoch):
    other = replace(ended_epoch, reporter_set_id=ended_epoch.reporter_set_id + 1)
    refusal = await ended_epoch.refusal_of(other.proposal())
    assert refusal == Refusal("wrong-set", is_temporary=True)


async def test_answer__signed_by_a_stranger__is_refused_permanently(ended_epoch):
    refusal = await ended_epoch.refusal_of(ended_epoch.proposal(), AGENTS[0].signer)
    assert refusal == Refusal("not-a-reporter", is_temporary=False)


async def test_answer__round_changed_after_signing__not_a_reporter(ended_epoch):
    body = ended_epoch.signed(ended_epoch.proposal())
    answer = await ended_epoch.send_body(body.replace(b'"round":0', b'"round":1'))
    assert answer.json()["reason"] == "not-a-reporter"


async def test_answer__not_its_turn__not_proposer(ended_epoch):
    other = dev_accounts.REPORTERS[proposer(EPOCH, round_=2)].signer
    answer = await ended_epoch.send(ended_epoch.proposal(), other)
    assert answer.json()["reason"] == "not-proposer"
    assert answer.json()["value"] == other.address
    assert answer.json()["limit"] == PROPOSER.address


async def test_answer__round_too_far_from_the_clock__is_refused_temporarily(ended_epoch):
    refusal = await ended_epoch.refusal_of(ended_epoch.proposal(round_=4))
    assert refusal == Refusal("wrong-round", is_temporary=True)


async def test_answer__epoch_that_the_chain_does_not_expect__is_refused_permanently(ended_epoch):
    before = Epoch(EPOCH - 1)
    round_ = (END - epoch_end(before)) // ROUND_SECONDS
    signer = dev_accounts.REPORTERS[proposer(before, round_)].signer
    proposal = ended_epoch.proposal(epoch=before, round_=round_)
    refusal = await ended_epoch.refusal_of(proposal, signer)
    assert refusal == Refusal("not-next", is_temporary=False)


async def test_answer__computed_by_a_later_version__other_rules_naming_both(ended_epoch):
    body = ended_epoch.signed(ended_epoch.proposal())
    answer = await ended_epoch.send_body(body.replace(b'"rulesVersion":1', b'"rulesVersion":2'))
    problem = answer.json()
    assert answer.status_code == 409
    assert problem["reason"] == "other-rules"
    assert problem["value"] == 2
    assert problem["limit"] == 1
    assert problem["isPassing"] is False


async def test_answer__stored_batch_left_out__omitted_with_its_id(ended_epoch):
    part = honest_part(ended_epoch.batches[:1], ended_epoch.network.stage)
    answer = await ended_epoch.send(ended_epoch.proposal(part))
    assert answer.json()["reason"] == "omitted"
    assert answer.json()["value"] == [
        to_hex(ended_epoch.batches[1].batch.digest(ended_epoch.network.stage.domain))
    ]


async def test_answer__batch_that_nobody_has__unknown_batch(ended_epoch):
    invented = Digest(b"\x07" * 32)
    part = replace(
        ended_epoch.part, batch_ids=tuple(sorted([*ended_epoch.part.batch_ids, invented]))
    )
    answer = await ended_epoch.send(ended_epoch.proposal(part))
    assert answer.json()["reason"] == "unknown-batch"
    assert answer.json()["isPassing"]
    assert answer.json()["value"] == [to_hex(invented)]


async def test_answer__agents_not_done__is_refused_temporarily(ended_epoch):
    refusal = await ended_epoch.refusal_of(ended_epoch.proposal())
    assert refusal == Refusal("not-closed", is_temporary=True)


@pytest.mark.parametrize("field", ["energy_wh", "available_gpu_seconds", "billable_gpu_seconds"])
async def test_answer__figure_off_by_one__differs_naming_both(closed_epoch, field):
    figures = closed_epoch.part.report.figures
    wrong = replace(figures, **{field: getattr(figures, field) - 1})
    part = replace(closed_epoch.part, report=replace(closed_epoch.part.report, figures=wrong))
    answer = await closed_epoch.send(closed_epoch.proposal(part))
    assert answer.json()["reason"] == "differs"
    assert f"{field} is {getattr(wrong, field)}" in answer.json()["detail"]
    assert answer.json()["value"] == str(wrong.pack())
    assert answer.json()["limit"] == str(figures.pack())


async def test_answer__both_clusters_wrong__differs_naming_the_first(closed_epoch):
    first, second = (
        replace(part, report=replace(part.report, sample_root=Digest(b"\x01" * 32)))
        for part in (
            closed_epoch.part,
            honest_part(closed_epoch.batches, closed_epoch.network.stage, SECOND_CLUSTER),
        )
    )
    # Repeated, because the clusters are checked concurrently.
    for _ in range(5):
        answer = await closed_epoch.send(closed_epoch.proposal(first, second))
        assert answer.json()["reason"] == "differs"
        assert f"cluster {CLUSTER}: " in answer.json()["detail"]


async def test_batch_ids__several_clusters__one_list_for_all(closed_epoch):
    network = closed_epoch.network

    async def batch_ids(*clusters: int) -> set[str]:
        query = "&".join(f"clusterId={cluster_id}" for cluster_id in clusters)
        answer = await network.get(network.reporters[0], f"/v1/peer/epochs/{EPOCH}/batches?{query}")
        return set(answer.json()["batchIds"])

    of_first = await batch_ids(CLUSTER)
    of_second = await batch_ids(SECOND_CLUSTER)
    assert of_first
    assert of_second
    assert not of_first & of_second
    assert await batch_ids(CLUSTER, SECOND_CLUSTER, CLUSTER) == of_first | of_second
    assert await batch_ids(999) == set()


@pytest.mark.parametrize("query", ["", "?clusterId=0", "?clusterId=1" + "&clusterId=1" * 256])
async def test_batch_ids__no_invalid_or_too_many_clusters__rejected(closed_epoch, query):
    network = closed_epoch.network
    answer = await network.get(network.reporters[0], f"/v1/peer/epochs/{EPOCH}/batches{query}")
    assert answer.status_code == 422


async def test_answer__other_sample_root__is_refused_permanently(closed_epoch):
    report = replace(closed_epoch.part.report, sample_root=Digest(b"\x01" * 32))
    part = replace(closed_epoch.part, report=report)
    refusal = await closed_epoch.refusal_of(closed_epoch.proposal(part))
    assert refusal == Refusal("differs", is_temporary=False)


async def test_answer__root_of_other_clusters__incoherent(closed_epoch):
    proposal = closed_epoch.proposal()
    body = closed_epoch.signed(proposal)
    answer = await closed_epoch.send_body(body.replace(proposal.root.hex().encode(), b"00" * 32))
    assert answer.status_code == 422
    assert answer.json()["code"] == "incoherent"


async def test_answer__correct__always_the_same_signature_and_no_other(closed_epoch):
    chain_state = closed_epoch.network.stage
    proposal = closed_epoch.proposal()
    first = await closed_epoch.send(proposal)
    assert first.status_code == 200, first.text
    signature = parse_hex(first.json()["signature"], "signature", size=65)
    digest = proposal.report.digest(oracle_domain(LOCAL_CHAIN_ID, chain_state.oracle))
    assert recover(digest, signature) == VALIDATOR.address == first.json()["reporter"]
    chain_digest = await closed_epoch.network.oracle.report_digest(
        ReportHeader(closed_epoch.reporter_set_id, EPOCH, 0, proposal.root), proposal.report.figures
    )
    assert digest == chain_digest

    # The same proposal gets the same answer.
    second = await closed_epoch.send(proposal)
    assert second.content == first.content

    # Another proposal for the same round is refused, although it is correct too.
    both = closed_epoch.proposal(
        closed_epoch.part, honest_part(closed_epoch.batches, chain_state, SECOND_CLUSTER)
    )
    refusal = await closed_epoch.refusal_of(both)
    assert refusal == Refusal("signed-another", is_temporary=False)

    # Peers are shown only the one signature.
    response = await closed_epoch.network.get(
        closed_epoch.network.reporters[0],
        f"/v1/peer/epochs/{EPOCH}/signatures",
        reporterSetId=closed_epoch.reporter_set_id,
    )
    assert response.json()["signatures"] == [
        {"root": to_hex(proposal.root), "round": 0, "signature": first.json()["signature"]}
    ]


async def test_submit__epoch_signed__backdated(closed_epoch):
    """An earlier test of this module made the reporter sign the epoch."""
    end_ms = END * 1_000
    late = batch_of(
        closed_epoch.network.stage,
        AGENTS[0],
        sequence=3,
        samples=samples_of(AGENTS[0], CLUSTER, end_ms - 60_000, end_ms),
        through_ms=end_ms,
    )
    answer = await closed_epoch.network.post(closed_epoch.network.reporters[0], late.to_json())
    assert answer.status_code == 422
    assert answer.json()["code"] == "backdated"
