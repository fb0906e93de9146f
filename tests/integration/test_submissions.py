"""Requests from agents and clients: what a reporter accepts, and how it rejects everything else."""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from dataclasses import dataclass, replace
from typing import Any

import httpx
import pytest
import pytest_asyncio

from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.telemetry.epochs import epoch_end, epoch_start
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.telemetry.samples import Sample, SignedBatch
from rackstream.domain.types import MAX_BATCH_BYTES, ClusterId, Epoch
from rackstream.simulate.localnet import dev_accounts
from tests.support.measuring.reporting import (
    AGENTS,
    CLUSTER,
    FIRST_EPOCH,
    GPU_SETS,
    SECOND_CLUSTER,
    ChainState,
    ReporterNetwork,
    batch_of,
    opened,
    samples_of,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")

AGENT, OTHER_AGENT = AGENTS[0], AGENTS[1]
START_MS = epoch_start(FIRST_EPOCH) * 1_000
MINUTE_MS = 60_000
# The chain's clock during these tests: half an hour into the first epoch.
NOW = epoch_start(FIRST_EPOCH) + 1_800


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(
    chain_state: ChainState, postgres: EmbeddedPostgres, tmp_path_factory: pytest.TempPathFactory
) -> AsyncIterator[ReporterNetwork]:
    async with opened(chain_state, postgres, tmp_path_factory.mktemp("submissions")) as network:
        network.add_reporters(dev_accounts.REPORTERS[:1])
        await network.ready()
        await network.move_to(NOW)
        yield network


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network_with_manifests(network: ReporterNetwork) -> ReporterNetwork:
    """The reporter has the GPU manifests."""
    await network.give_manifests()
    return network


_sequence = iter(range(1, 10_000))


def some_batch(
    chain_state: ChainState, *, sequence: int | None = None, **changes: Any
) -> SignedBatch:
    """A valid batch with five minutes of the first agent and a new sequence number."""
    sequence = sequence or next(_sequence)
    samples = changes.pop("samples", None)
    if samples is None:
        samples = samples_of(AGENT, CLUSTER, START_MS, START_MS + 5 * MINUTE_MS)
    through_ms = changes.pop("through_ms", START_MS + 5 * MINUTE_MS)
    return batch_of(chain_state, AGENT, sequence, samples, through_ms, **changes)


async def post_samples(network: ReporterNetwork, body: bytes) -> httpx.Response:
    return await network.post(network.reporters[0], body)


def altered(batch: SignedBatch, change: Callable[[dict[str, Any]], None]) -> bytes:
    """The batch's JSON after `change`, with the old signature."""
    value = json.loads(batch.to_json())
    change(value)
    return json.dumps(value).encode()


async def test_post_samples__manifest_unknown__temporary_error(network, chain_state):
    answer = await post_samples(network, some_batch(chain_state).to_json())
    assert answer.status_code == 503
    assert answer.json()["code"] == "gpu-set-unknown"
    assert answer.json()["value"] == to_hex(GPU_SETS[CLUSTER].root)


async def test_put_gpus__root_not_on_chain__rejected_with_both_roots(network):
    wrong = GpuSet(CLUSTER, list(GPU_SETS[CLUSTER])[:-1])
    answer = await network.put_gpus(network.reporters[0], CLUSTER, wrong.to_manifest())
    assert answer.status_code == 422
    assert answer.json()["code"] == "incoherent"
    assert answer.json()["value"] == to_hex(wrong.root)
    assert answer.json()["limit"] == [to_hex(GPU_SETS[CLUSTER].root)]


async def test_get_gpus__submitted__returned_unchanged(network_with_manifests):
    answer = await network_with_manifests.get(
        network_with_manifests.reporters[0], f"/v1/clusters/{CLUSTER}/gpus"
    )
    assert GpuSet.from_manifest(answer.text) == GPU_SETS[CLUSTER]
    path = f"/v1/clusters/{CLUSTER}/gpus?epoch={FIRST_EPOCH}"
    assert (
        await network_with_manifests.get(network_with_manifests.reporters[0], path)
    ).text == answer.text


async def test_post_samples__new__receipt_with_its_id(network_with_manifests, chain_state):
    batch = some_batch(chain_state)
    answer = await post_samples(network_with_manifests, batch.to_json())
    assert answer.status_code == 200
    receipt = answer.json()
    assert receipt["batchId"] == to_hex(batch.batch.digest(chain_state.domain))
    assert receipt["samples"] == len(batch.batch.samples)
    assert receipt["receivedAtMs"] == NOW * 1_000


async def test_post_samples__again__the_same_answer(network_with_manifests, chain_state):
    batch = some_batch(chain_state)
    first = await post_samples(network_with_manifests, batch.to_json())
    second = await post_samples(network_with_manifests, batch.to_json())
    assert second.status_code == 200
    assert second.content == first.content


async def test_post_samples__many_times_in_parallel__stored_once(
    network_with_manifests, chain_state
):
    batch = some_batch(chain_state)
    answers = await asyncio.gather(
        *(post_samples(network_with_manifests, batch.to_json()) for _ in range(8))
    )
    assert {answer.status_code for answer in answers} == {200}
    assert len({answer.content for answer in answers}) == 1


async def test_post_samples__no_samples__accepted_as_a_declaration(
    network_with_manifests, chain_state
):
    answer = await post_samples(
        network_with_manifests,
        some_batch(chain_state, samples=[], through_ms=NOW * 1_000).to_json(),
    )
    assert answer.status_code == 200
    assert answer.json()["samples"] == 0


async def test_post_samples__two_agents_declare_the_same__both_count(
    network_with_manifests, chain_state
):
    declarations = [
        batch_of(chain_state, agent, sequence=9_999, samples=[], through_ms=START_MS)
        for agent in (AGENT, OTHER_AGENT)
    ]
    answers = [
        (await post_samples(network_with_manifests, batch.to_json())).json()
        for batch in declarations
    ]
    assert [answer["agent"] for answer in answers] == [AGENT.address, OTHER_AGENT.address]
    assert answers[0]["batchId"] != answers[1]["batchId"]


@dataclass(frozen=True)
class Refusal:
    """A body that is rejected, with the expected problem document."""

    name: str
    body: Callable[[ChainState], bytes]
    status: int
    code: str
    value: object = None
    limit: object = None


def _sample(**changes: Any) -> list[Sample]:
    (first, *_) = samples_of(AGENT, CLUSTER, START_MS, START_MS + MINUTE_MS)
    return [first._replace(**changes)]


_STRANGER = GPU_SETS[CLUSTER].agent_gpus(OTHER_AGENT.address)[0].gpu_id
_FUTURE_MS = NOW * 1_000 + 60_001

REFUSALS = [
    Refusal("not JSON", lambda _: b"{", 400, "malformed"),
    Refusal(
        "a field is missing",
        lambda chain_state: altered(some_batch(chain_state), lambda b: b.pop("sequence")),
        400,
        "malformed",
    ),
    Refusal(
        "a share above the whole",
        lambda chain_state: altered(
            some_batch(chain_state), lambda b: b["samples"][0].update(busyBps=10_001)
        ),
        400,
        "malformed",
        value=10_001,
    ),
    Refusal(
        "billed more than busy",
        lambda chain_state: altered(
            some_batch(chain_state), lambda b: b["samples"][0].update(busyBps=1, billableBps=2)
        ),
        422,
        "incoherent",
        value=2,
        limit=1,
    ),
    Refusal(
        "tampered sample",
        lambda chain_state: altered(
            some_batch(chain_state), lambda b: b["samples"][0].update(energyMj=7)
        ),
        422,
        "bad-signature",
    ),
    Refusal(
        "tampered declaration",
        lambda chain_state: altered(
            some_batch(chain_state), lambda b: b.update(throughMs=START_MS + 1)
        ),
        422,
        "bad-signature",
    ),
    Refusal(
        "unsigned",
        lambda chain_state: altered(
            some_batch(chain_state), lambda b: b.update(signature="0x" + "00" * 65)
        ),
        422,
        "bad-signature",
    ),
    Refusal(
        "signed for another chain",
        lambda chain_state: some_batch(replace(chain_state, oracle=AGENT.address)).to_json(),
        422,
        "bad-signature",
    ),
    Refusal(
        "sample in the future",
        lambda chain_state: some_batch(chain_state, samples=_sample(at_ms=_FUTURE_MS)).to_json(),
        422,
        "in-the-future",
        value=_FUTURE_MS,
        limit=NOW * 1_000 + 60_000,
    ),
    Refusal(
        "declaration of the future",
        lambda chain_state: some_batch(chain_state, through_ms=_FUTURE_MS).to_json(),
        422,
        "in-the-future",
        value=_FUTURE_MS,
        limit=NOW * 1_000 + 60_000,
    ),
    Refusal(
        "samples from before the first epoch",
        lambda chain_state: some_batch(chain_state, samples=_sample(at_ms=START_MS - 1)).to_json(),
        422,
        "not-measured-yet",
        value=START_MS - 1,
        limit=START_MS,
    ),
    Refusal(
        "another agent's GPU",
        lambda chain_state: some_batch(chain_state, samples=_sample(gpu=_STRANGER)).to_json(),
        403,
        "wrong-agent",
        value={"gpu": to_hex(_STRANGER), "agent": AGENT.address},
        limit=OTHER_AGENT.address,
    ),
    Refusal(
        "nobody's GPU",
        lambda chain_state: some_batch(chain_state, samples=_sample(gpu=b"\x07" * 32)).to_json(),
        404,
        "unknown-gpu",
        value="0x" + "07" * 32,
        limit=CLUSTER,
    ),
    Refusal(
        "a declaration by a stranger",
        lambda chain_state: some_batch(
            chain_state, samples=[], through_ms=START_MS, cluster_id=SECOND_CLUSTER
        ).to_json(),
        403,
        "wrong-agent",
    ),
    Refusal(
        "unknown cluster",
        lambda chain_state: some_batch(chain_state, cluster_id=ClusterId(99)).to_json(),
        404,
        "unknown-cluster",
        value=99,
    ),
    Refusal(
        "too many samples",
        lambda chain_state: altered(
            some_batch(chain_state), lambda b: b.update(samples=b["samples"][:1] * 10_001)
        ),
        413,
        "oversized",
        value=10_001,
        limit=10_000,
    ),
    Refusal(
        "too many bytes",
        lambda _: b" " * (MAX_BATCH_BYTES + 1),
        413,
        "oversized",
        value=MAX_BATCH_BYTES + 1,
        limit=MAX_BATCH_BYTES,
    ),
    Refusal(
        "a sequence that no database holds",
        lambda chain_state: some_batch(chain_state, sequence=2**63).to_json(),
        422,
        "out-of-range",
        value=str(2**63),
        limit=[1, str(2**63 - 1)],
    ),
]


@pytest.mark.parametrize("refusal", REFUSALS, ids=lambda refusal: refusal.name)
async def test_post_samples__invalid__rejected_with_value_and_limit(
    network_with_manifests, chain_state, refusal
):
    answer = await post_samples(network_with_manifests, refusal.body(chain_state))
    problem = answer.json()
    assert (answer.status_code, problem["code"]) == (refusal.status, refusal.code), problem
    assert answer.headers["content-type"] == "application/problem+json"
    assert problem["status"] == refusal.status
    assert problem["type"] == f"urn:rackstream:problem:{refusal.code}"
    assert problem["instance"] == "/v1/samples"
    assert problem["requestId"] == answer.headers["x-request-id"]
    if refusal.value is not None:
        assert problem["value"] == refusal.value
    if refusal.limit is not None:
        assert problem["limit"] == refusal.limit


async def test_post_samples__sequence_number_reused__conflict_names_the_first_batch(
    network_with_manifests, chain_state
):
    first = some_batch(chain_state)
    assert (await post_samples(network_with_manifests, first.to_json())).status_code == 200
    second = some_batch(chain_state, sequence=first.batch.sequence, samples=_sample(busy_bps=9_999))
    answer = await post_samples(network_with_manifests, second.to_json())
    assert answer.status_code == 409
    assert answer.json()["code"] == "sequence-reused"
    assert answer.json()["value"] == first.batch.sequence
    assert answer.json()["limit"] == to_hex(first.batch.digest(chain_state.domain))


async def test_post_samples__content_length_too_large__rejected_before_the_body(
    network_with_manifests,
):
    _, _, address = network_with_manifests.reporters[0].url.rpartition("/")
    host, _, port = address.partition(":")
    reader, writer = await asyncio.open_connection(host, int(port))
    writer.write(
        f"POST /v1/samples HTTP/1.1\r\nHost: x\r\nContent-Length: {10**9}\r\n\r\n".encode()
    )
    await writer.drain()
    status = await asyncio.wait_for(reader.readline(), timeout=60)
    writer.close()
    await writer.wait_closed()
    assert b" 413 " in status


async def test_post_samples__chunked_body_too_large__stopped_at_the_limit(network_with_manifests):
    async def flood() -> AsyncIterator[bytes]:
        for _ in range(64):
            yield b" " * 65_536

    async with httpx.AsyncClient() as client:
        answer = await client.post(
            network_with_manifests.reporters[0].url + "/v1/samples", content=flood()
        )
    assert answer.status_code == 413


async def test_post_samples__after_own_declaration_of_the_epoch__backdated(
    network_with_manifests, chain_state
):
    # An agent that no other test uses, because this closes its epoch.
    epoch = Epoch(FIRST_EPOCH + 1)
    await network_with_manifests.move_to(epoch_end(epoch) + 1)
    end_ms = epoch_end(FIRST_EPOCH) * 1_000
    declared = batch_of(chain_state, OTHER_AGENT, sequence=1, samples=[], through_ms=end_ms)
    assert (await post_samples(network_with_manifests, declared.to_json())).status_code == 200
    late = batch_of(
        chain_state,
        OTHER_AGENT,
        sequence=2,
        samples=samples_of(OTHER_AGENT, CLUSTER, START_MS, end_ms),
        through_ms=end_ms,
    )
    answer = await post_samples(network_with_manifests, late.to_json())
    assert answer.status_code == 422
    assert answer.json()["code"] == "backdated"
    assert answer.json()["limit"] == end_ms


@pytest.mark.parametrize(
    ("parameters", "status", "code"),
    [
        pytest.param(
            {"from": NOW - 600, "to": NOW, "step": 59},
            422,
            "invalid-input",
            id="step under a minute",
        ),
        pytest.param({"from": NOW, "to": NOW, "step": 60}, 422, "incoherent", id="empty period"),
        pytest.param(
            {"from": NOW - 60_060, "to": NOW, "step": 60}, 413, "oversized", id="1,001 steps"
        ),
        pytest.param(
            {"from": -1, "to": NOW, "step": 60}, 422, "invalid-input", id="negative start"
        ),
        pytest.param({"from": "x", "to": NOW}, 422, "invalid-input", id="start is no time"),
        pytest.param({"to": "2030-02-30"}, 422, "invalid-input", id="no such date"),
    ],
)
async def test_get_metrics__invalid_period__rejected(
    network_with_manifests, parameters, status, code
):
    answer = await network_with_manifests.get(
        network_with_manifests.reporters[0], f"/v1/clusters/{CLUSTER}/metrics", **parameters
    )
    assert answer.status_code == status
    assert answer.json()["code"] == code


@pytest.mark.parametrize(
    ("path", "code"),
    [
        ("/v1/clusters/99", "unknown-cluster"),
        ("/v1/clusters/99/gpus", "unknown-cluster"),
        (f"/v1/clusters/99/metrics?from={NOW}&to={NOW + 60}", "unknown-cluster"),
        (f"/v1/clusters/99/reports/{FIRST_EPOCH}", "unknown-cluster"),
        (f"/v1/clusters/1/reports/{FIRST_EPOCH}", "report-not-found"),
        ("/v1/peer/batches/0x" + "00" * 32, "not-found"),
        ("/v1/peer/proposals/0x" + "00" * 32, "not-found"),
        ("/v1/nothing", "not-found"),
        ("/v1/clusters/", "not-found"),
        ("/v1/peer/proposals/", "not-found"),
    ],
)
async def test_get__unknown__problem_document(network_with_manifests, path, code):
    answer = await network_with_manifests.get(network_with_manifests.reporters[0], path)
    assert answer.status_code == 404
    assert answer.json()["code"] == code
    assert answer.headers["content-type"] == "application/problem+json"


async def test_get_openapi__complete__every_reference_resolves(network_with_manifests):
    document = (
        await network_with_manifests.get(network_with_manifests.reporters[0], "/openapi.json")
    ).json()

    def references(node: object) -> set[str]:
        if isinstance(node, dict):
            own = {node["$ref"]} if isinstance(node.get("$ref"), str) else set()
            return own.union(*map(references, node.values()))
        return set().union(*map(references, node)) if isinstance(node, list) else set()

    for reference in references(document):
        assert reference.removeprefix("#/components/schemas/") in document["components"]["schemas"]
    operations = [entry for path in document["paths"].values() for entry in path.values()]
    assert all(entry["summary"] and entry["tags"] and entry["description"] for entry in operations)


async def test_get_docs__in_a_browser__needs_no_other_host(network_with_manifests):
    reporter = network_with_manifests.reporters[0]
    page = await network_with_manifests.get(reporter, "/docs")
    assert "://" not in page.text
    assert (
        await network_with_manifests.get(reporter, "/docs/static/swagger-ui-bundle.js")
    ).is_success
    assert (await network_with_manifests.get(reporter, "/")).headers["location"] == "/docs"


async def test_get_prometheus__after_refusals__counts_them_by_code(network_with_manifests):
    answer = await network_with_manifests.get(network_with_manifests.reporters[0], "/metrics")
    assert 'rackstream_batches_total{outcome="bad-signature"}' in answer.text
    assert 'rackstream_batches_total{outcome="stored"}' in answer.text
    assert "rackstream_block_number" in answer.text


async def test_get_readyz__works__is_ready(network_with_manifests):
    answer = await network_with_manifests.get(network_with_manifests.reporters[0], "/readyz")
    assert answer.json()["isReady"]
    assert answer.json()["registered"]
    assert answer.json()["reporter"] == dev_accounts.REPORTERS[0].address
