"""A reporter answers any request with a result or a typed problem document."""

import json
from collections.abc import AsyncIterator
from urllib.parse import quote

import httpx
import pytest
import pytest_asyncio
from hypothesis import given
from hypothesis import strategies as st

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.signing.eip712 import oracle_domain
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.domain.telemetry.reports import ClusterReport
from rackstream.domain.telemetry.rules import NEW_SWITCH_OVERS
from rackstream.domain.types import LOCAL_CHAIN_ID, UINT32_MAX, ClusterId, Digest, Epoch
from rackstream.oracle.server.peers.proposals import ClusterProposal, Proposal
from rackstream.oracle.server.quorum.proposal_validator import REASONS
from rackstream.simulate.localnet import dev_accounts
from tests.support.mangled import mangled_json
from tests.support.measuring.reporting import (
    AGENTS,
    CLUSTER,
    FIRST_EPOCH,
    GPU_SETS,
    ChainState,
    ReporterNetwork,
    batch_of,
    opened,
    proposer,
    samples_of,
)
from tests.support.search import searched

pytestmark = [pytest.mark.asyncio(loop_scope="module"), pytest.mark.property]

SHARDS = [int(agent.address[2:4], 16) for agent in AGENTS]
START_MS = epoch_start(FIRST_EPOCH) * 1_000


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    """One reporter, which is not the proposer of the first epoch. This epoch is over."""
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("peers")) as network:
        await network.up(
            [dev_accounts.REPORTERS[(proposer(FIRST_EPOCH) + 1) % len(dev_accounts.REPORTERS)]]
        )
        await network.move_to(epoch_end(FIRST_EPOCH))
        yield network


def assert_success_or_problem(answer: httpx.Response) -> None:
    """The response is a success or a complete problem document."""
    assert answer.status_code < 500 or answer.status_code == 503, answer.text
    if answer.is_success:
        return
    problem = answer.json()
    assert answer.headers["content-type"] == "application/problem+json"
    assert problem["status"] == answer.status_code
    assert problem["type"] == f"urn:rackstream:problem:{problem['code']}"
    assert problem["detail"]


def signed(chain_state: ChainState, proposal: Proposal) -> bytes:
    """The body that the first epoch's proposer would send."""
    domain = oracle_domain(LOCAL_CHAIN_ID, chain_state.oracle)
    signer = dev_accounts.REPORTERS[proposer(FIRST_EPOCH)].signer
    return proposal.signed_json(signer.sign(proposal.report.digest(domain)), max(NEW_SWITCH_OVERS))


digests = st.sampled_from([bytes(32), b"\xff" * 32]).map(Digest) | st.binary(
    min_size=32, max_size=32
).map(Digest)


@st.composite
def false_cluster_proposals(draw: st.DrawFn, cluster_id: int) -> ClusterProposal:
    """One cluster's part, with valid figures that no samples support."""
    billable, busy, available, contracted = sorted(
        draw(st.lists(st.integers(0, UINT32_MAX), min_size=4, max_size=4))
    )
    energy = draw(st.integers(0, UINT32_MAX))
    figures = ClusterFigures(ClusterId(cluster_id), energy, contracted, available, busy, billable)
    ids = tuple(sorted(draw(st.sets(digests, max_size=3))))
    shards = draw(st.dictionaries(st.sampled_from([0, 255, *SHARDS]), digests, max_size=3))
    return ClusterProposal(
        ids, ClusterReport(figures, draw(digests)), tuple(sorted(shards.items()))
    )


@st.composite
def proposals(draw: st.DrawFn) -> Proposal:
    """Proposals, mostly for the expected set, epoch and clusters."""
    ids = draw(st.sets(st.sampled_from([1, 1, 2, 3, UINT32_MAX]), min_size=1, max_size=3))
    return Proposal(
        draw(st.sampled_from([1, 1, 1, 0, UINT32_MAX])),
        Epoch(draw(st.sampled_from([FIRST_EPOCH] * 4 + [0, FIRST_EPOCH + 1, UINT32_MAX]))),
        draw(st.sampled_from([0, 0, 0, 1, 4, UINT32_MAX])),
        tuple(draw(false_cluster_proposals(cluster_id)) for cluster_id in sorted(ids)),
    )


@searched(150)
@given(proposals())
async def test_post_proposal__signed_by_its_proposer_but_false__refused_with_a_reason(
    network, proposal
):
    answer = await network.propose(network.reporters[0], signed(network.stage, proposal))
    assert_success_or_problem(answer)
    assert answer.status_code == 409
    assert answer.json()["reason"] in REASONS


@searched(150)
@given(st.data())
async def test_post_proposal__any_bytes__typed_problem(network, data):
    part = data.draw(false_cluster_proposals(CLUSTER))
    body = json.loads(signed(network.stage, Proposal(1, FIRST_EPOCH, 0, (part,))))
    answer = await network.propose(network.reporters[0], data.draw(mangled_json(body)))
    assert_success_or_problem(answer)
    assert not answer.is_success


@searched(150)
@given(st.data())
async def test_post_samples__any_bytes__accepted_or_typed_problem(network, data):
    samples = samples_of(AGENTS[0], CLUSTER, START_MS, START_MS + 120_000)
    good = batch_of(network.stage, AGENTS[0], 1, samples, START_MS + 120_000)
    body = data.draw(mangled_json(json.loads(good.to_json())))
    assert_success_or_problem(await network.post(network.reporters[0], body))


@searched(100)
@given(body=mangled_json(json.loads(GPU_SETS[CLUSTER].to_manifest())))
async def test_put_gpus__any_bytes__accepted_or_typed_problem(network, body):
    assert_success_or_problem(await network.put_gpus(network.reporters[0], CLUSTER, body))


segments = st.sampled_from(
    ["0", "1", "-1", "472223", str(2**32), str(2**64), "0x" + "5d" * 32, "..", "%00"]
) | st.text(st.characters(exclude_categories=["Cs"]), max_size=70).map(lambda text: quote(text, ""))
queries = st.dictionaries(
    st.sampled_from(["clusterId", "reporterSetId", "root", "other"]), segments, max_size=3
)


@searched(200)
@given(
    path=st.sampled_from(
        [
            "epochs/{}/batches",
            "epochs/{}/signatures",
            "batches/{}",
            "proposals/{}",
            "{}",
            "epochs/{}/shards",
            "epochs/472223/clusters/1/shards/{}/declarations",
            "epochs/472223/clusters/1/shards/0/roots/{}/batches",
        ]
    ),
    segment=segments,
    query=queries,
)
async def test_get_from_peer__any_path_and_query__answered_or_typed_problem(
    network, path, segment, query
):
    written = "&".join(f"{name}={value}" for name, value in query.items())
    assert_success_or_problem(
        await network.get(network.reporters[0], f"/v1/peer/{path.format(segment)}?{written}")
    )
