"""Four real reporters, a real agent with a simulated `nvattest`, and two attested clusters.

Cluster 1 has an offering's acceptance test and a lease. One of its eight GPUs is invented. Cluster
2, whose agent the test plays, has a sound GPU, a sick one, and one with a chip of cluster 1. The
tests share the processes and must run in order.
"""

import shlex
from dataclasses import replace
from functools import partial
from types import SimpleNamespace

import httpx
import pytest
import pytest_asyncio

from rackstream.chain.contracts import Contract
from rackstream.chain.deployments import load
from rackstream.chain.platform import Platform
from rackstream.domain.attestation.admission import NO_REPORT
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.attestation.proofs import parse_proof
from rackstream.domain.errors import Conflict, NotFound
from rackstream.domain.telemetry.epochs import epoch_at, epoch_end, epoch_start, epoch_window_ms
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.samples import Sample
from rackstream.domain.telemetry.xids import RESET_NEEDED
from rackstream.domain.types import CLOSE_SECONDS, LOCAL_CHAIN_ID, STILL_IN_SERVICE_MS
from rackstream.kit.processes import service_environment
from rackstream.oracle.audit.checks.finding import Outcome, Section
from rackstream.oracle.audit.checks.sample_source import SampleSource
from rackstream.oracle.audit.system_audit import SystemAudit
from rackstream.oracle.reporters.plans.disputes import refute_by_energy
from rackstream.own.clusters import held_chips
from rackstream.simulate.localnet import dev_accounts
from rackstream.simulate.localnet.setup.other_clusters import synthetic_gpus
from tests.integration.test_audit import deployment_of
from tests.integration.test_keeper import KEEPERS, Keepers
from tests.support.contracts import raising
from tests.support.contracts.scenario import SHARE, text32, travel_to_epoch
from tests.support.deployments.chain_state import make_chain_state
from tests.support.measuring.agent import AgentProcess
from tests.support.measuring.leasing import FUNDS, LESSEE, PRICE, Leasing, transact
from tests.support.measuring.proving import MODEL, challenges_of, nvattest, proof_of
from tests.support.measuring.reporting import (
    AGENTS,
    CLUSTER,
    FIRST_EPOCH,
    GENESIS,
    SECOND_CLUSTER,
    batch_of,
    opened,
    proposer,
)

pytestmark = pytest.mark.asyncio(loop_scope="module")

START_MS = epoch_start(FIRST_EPOCH) * 1_000
HEALTHY_GPU, FAULTY_GPU = "GPU-sound+00000000000000A1", "GPU-sick+00000000000000A2"
SECOND_EPOCH = FIRST_EPOCH + 1


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    folder = tmp_path_factory.mktemp("attested")
    trace = folder / "trace.csv"
    first = synthetic_gpus(CLUSTER, 8, AGENTS[0], trace, START_MS, with_pdis=True)
    invented, *real = first
    pledged = f"GPU-pledged+{split_name(real[0].uuid).pdi}"
    second = GpuSet(
        SECOND_CLUSTER,
        (
            GpuRecord(name, AGENTS[1].address, START_MS, STILL_IN_SERVICE_MS, 60_000)
            for name in (HEALTHY_GPU, FAULTY_GPU, pledged)
        ),
    )
    site = SimpleNamespace(
        trace=trace, invented=invented, real=real, pledged=pledged, second=second
    )

    def open_clusters(scenario, _):
        from ape import accounts

        sponsor, supplier, transfer_agent, investor = accounts.test_accounts[11:15]
        model = text32(MODEL)
        sale = raising.offer_shares(scenario, sponsor, supplier, transfer_agent, gpuModel=model)
        scenario.attest(investor)
        sale.subscribe(investor, raising.HARD_CAP)
        sale.close()
        sale.allot([investor])
        travel_to_epoch(epoch_at(GENESIS) - 3)
        sale.go_live(gpuModel=model, gpuSetRoot=first.root)
        scenario.live_cluster(
            [investor], [SHARE], gpuModel=model, gpuSetRoot=second.root, gpuCount=3
        )
        site.vehicle = str(sale.vehicle.address)

    gpu_sets = {CLUSTER: first, SECOND_CLUSTER: second}
    site.stage = make_chain_state(folder, gpu_sets, open_clusters, genesis=GENESIS - 12 * 86_400)
    return site


@pytest_asyncio.fixture(scope="module", loop_scope="module")
async def network(site, postgres, tmp_path_factory):
    async with opened(site.stage, postgres, tmp_path_factory.mktemp("attestation")) as network:
        site.leasing = leasing = await Leasing.on(network)
        offer = await leasing.post(CLUSTER, 1, FIRST_EPOCH, 1)
        await leasing.send(LESSEE, "rent", offer, 1, FIRST_EPOCH, SECOND_EPOCH)
        await leasing.place(1, [site.invented.gpu_id])
        await network.up()
        yield network


@pytest.fixture(scope="module")
def agent(network, site):
    values = {
        "KEY": "0x" + AGENTS[0].key.hex(),
        "REPORTERS": ",".join(reporter.url for reporter in network.reporters),
        "CHAIN_ID": LOCAL_CHAIN_ID,
        "ORACLE": network.stage.oracle,
        "CLUSTER_ID": CLUSTER,
        "CLOCK": "chain",
        "RPC_URL": network.anvil.url,
        "SOURCE": "trace",
        "TRACE": site.trace,
        "ANCHOR_MS": START_MS,
        "LOOP": "true",
        "ATTESTED": "true",
        "ATTEST_COMMAND": shlex.join(nvattest(gpu.uuid for gpu in site.real)),
    }
    environment = {f"RACKSTREAM_AGENT_{name}": str(value) for name, value in values.items()}
    process = AgentProcess(AGENTS[0], service_environment(**environment), network.folder)
    yield process
    process.kill()


def cluster_2_proof(network, epoch, names, **changes):
    return proof_of(network.stage.domain, AGENTS[1], SECOND_CLUSTER, epoch, names, **changes)


async def submit(reporter, body):
    async with httpx.AsyncClient(timeout=30) as client:
        return await client.post(f"{reporter.url}/v1/proofs", content=body)


async def measure_cluster_2(network, site, epoch):
    """Every GPU of cluster 2 is sampled all hour, and uses energy."""
    start_ms, end_ms = epoch_window_ms(epoch)
    samples = [
        Sample(gpu.gpu_id, at, 0, 0, 300 * (at - START_MS), RESET_NEEDED * (gpu.uuid == FAULTY_GPU))
        for gpu in site.second
        for at in range(start_ms, end_ms, 60_000)
    ]
    sequence = epoch - FIRST_EPOCH + 1
    await network.send(
        [batch_of(network.stage, AGENTS[1], sequence, samples, end_ms, SECOND_CLUSTER)]
    )


async def unproven_gpus(network, reporter, cluster_id, epoch):
    answer = await network.get(reporter, f"/v1/clusters/{cluster_id}/unproven/{epoch}")
    return {gpu["uuid"]: gpu["reason"] for gpu in answer.json()["gpus"]}


async def test_challenge__before_its_hour__is_refused(network):
    path = f"/v1/challenges/{FIRST_EPOCH}"
    assert (await network.get(network.reporters[0], path)).json()["code"] == "in-the-future"
    await network.move_to(epoch_start(FIRST_EPOCH) + 60)
    signature = (await network.get(network.reporters[0], path)).json()["signature"]
    assert signature == "0x" + challenges_of(network.stage.domain, FIRST_EPOCH)[0].hex()


async def test_post__bad_proofs__are_refused_by_name(network, site):
    domain = network.stage.domain
    good = cluster_2_proof(network, FIRST_EPOCH, [HEALTHY_GPU])
    strangers = challenges_of(domain, FIRST_EPOCH, [dev_accounts.REPORTERS[0], AGENTS[0]])
    one_reporter = cluster_2_proof(network, FIRST_EPOCH, [HEALTHY_GPU], challenges=strangers)
    over_64_reports = replace(good, reports=good.reports * 65)
    over_one_mib = b" " * (2**20 + 1)
    changed_after_signing = replace(good, epoch=FIRST_EPOCH - 1)
    before_first_epoch = cluster_2_proof(network, FIRST_EPOCH - 1, [HEALTHY_GPU])
    of_next_epoch = cluster_2_proof(network, SECOND_EPOCH, [HEALTHY_GPU])
    by_cluster_1_agent = proof_of(domain, AGENTS[0], SECOND_CLUSTER, FIRST_EPOCH, [HEALTHY_GPU])

    for body, status, code in (
        (one_reporter.to_json(), 422, "too-few-challenges"),
        (over_64_reports.to_json(), 413, "oversized"),
        (over_one_mib, 413, "oversized"),
        (changed_after_signing.to_json(), 422, "bad-signature"),
        (before_first_epoch.to_json(), 422, "incoherent"),
        (of_next_epoch.to_json(), 422, "in-the-future"),
        (by_cluster_1_agent.to_json(), 403, "wrong-agent"),
    ):
        answer = await submit(network.reporters[0], body)
        assert (answer.status_code, answer.json()["code"]) == (status, code)


async def test_post__ninth_proof_of_a_chip__is_too_many(network):
    """The last request repeats the first proof, which is still accepted."""
    challenges = challenges_of(network.stage.domain, FIRST_EPOCH)
    # False challenges are ignored, and make each nonce different.
    proofs = [
        cluster_2_proof(
            network, FIRST_EPOCH, [FAULTY_GPU], challenges=[*challenges, bytes([number]) * 65]
        )
        for number in range(9)
    ]
    answers = [await submit(network.reporters[0], it.to_json()) for it in (*proofs, proofs[0])]
    assert [answer.status_code for answer in answers] == [200] * 8 + [429, 200]


async def test_refute_by_energy__unproven_gpu__has_no_samples_under_the_root(network, site, agent):
    """The agent proves seven of the cluster's eight GPUs. The eighth, `site.invented`, has no
    chip."""
    await network.set_dispute_window(600)
    agent.start()
    # Only one reporter, which does not propose, gets cluster 2's proof from its agent.
    informed = network.reporters[proposer(FIRST_EPOCH + 1)]
    proof = cluster_2_proof(network, FIRST_EPOCH, [HEALTHY_GPU, site.pledged])
    assert (await submit(informed, proof.to_json())).is_success

    async def is_proven():
        found = [await unproven_gpus(network, it, CLUSTER, FIRST_EPOCH) for it in network.reporters]
        return found == [{site.invented.uuid: NO_REPORT}] * 4

    await network.until(is_proven, "the agent's proof")
    await network.move_to(epoch_end(FIRST_EPOCH))
    await measure_cluster_2(network, site, FIRST_EPOCH)
    reporter = network.reporters[proposer(FIRST_EPOCH)]
    platform = Platform(network.client, deployment_of(network))
    path = f"/v1/clusters/{CLUSTER}/reports/{FIRST_EPOCH}"

    async def is_indexed():
        return (await network.get(reporter, path)).is_success

    await network.until(is_indexed, "the report")
    subject = (platform, LESSEE, CLUSTER, FIRST_EPOCH, reporter.url)
    with pytest.raises(NotFound, match="no sample of GPU"):
        await refute_by_energy(*subject, site.invented.uuid)
    # The samples of its neighbours can still be proven.
    assert (await refute_by_energy(*subject, site.real[0].uuid)).steps


async def test_report__invented_pledged_and_sick_gpus__do_not_count(network, site):
    """One of cluster 1's eight GPUs is invented. Of cluster 2's three, one needs a reset and one
    uses a chip of cluster 1."""
    informed = network.reporters[proposer(FIRST_EPOCH + 1)]
    await network.set_dispute_window(0)
    await network.move_to(epoch_end(FIRST_EPOCH) + 1_800)
    first, second = [await network.reported(FIRST_EPOCH, it) for it in (CLUSTER, SECOND_CLUSTER)]
    assert first.contracted_gpu_seconds == 8 * 3_600
    assert first.available_gpu_seconds == 7 * 3_600
    assert second.contracted_gpu_seconds == 3 * 3_600
    assert second.available_gpu_seconds == 3_600
    # Two GPUs count for energy: 300 W for the 59 minutes between first and last sample.
    assert second.energy_wh == 2 * 300 * 59 // 60
    assert await unproven_gpus(network, informed, SECOND_CLUSTER, FIRST_EPOCH) == {
        site.pledged: "its chip counts for cluster 1, which proved it first"
    }
    with pytest.raises(Conflict, match="already belongs to cluster 1"):
        held_chips.require_free(informed.url, site.second)
    window = {"from": epoch_start(FIRST_EPOCH), "to": epoch_end(FIRST_EPOCH), "step": 3_600}
    metrics = await network.get(informed, f"/v1/clusters/{CLUSTER}/metrics", **window, byGpu="true")
    assert metrics.json()["points"][0]["availableGpuSeconds"] == 7 * 3_600


async def test_post__hour_is_reported__is_too_late(network):
    reporter = network.reporters[proposer(FIRST_EPOCH)]

    async def is_closed():
        answer = await network.get(reporter, f"/v1/challenges/{FIRST_EPOCH}", clusterId=2)
        return not answer.json()["isNeeded"]

    await network.until(is_closed, "the hour closed")
    late = await submit(reporter, cluster_2_proof(network, FIRST_EPOCH, [HEALTHY_GPU]).to_json())
    assert late.status_code == 422
    assert late.json()["code"] == "backdated"


async def test_keeper__lease_of_the_invented_gpu__is_refunded(network, site):
    """The lessee has paid PRICE for one hour of a GPU that was never proven."""
    keepers = Keepers(network)
    urls = ",".join(reporter.url for reporter in network.reporters)
    assert await site.leasing.coin.balance_of(LESSEE) == FUNDS - PRICE
    keepers.start(KEEPERS[0], reporters=urls, lease_hours=1, turn_s=0, day_gwei=10**9)

    async def is_refunded():
        return await site.leasing.coin.balance_of(LESSEE) == FUNDS

    try:
        await network.until(is_refunded, "the refund")
    finally:
        keepers.stop()


async def test_report__new_reporter_proposes__the_pledged_chip_still_gets_zero(
    network, site, agent
):
    """In each of the two hours, seven GPUs count for cluster 1 and one for cluster 2."""

    async def is_proven():
        found = [
            await unproven_gpus(network, it, CLUSTER, SECOND_EPOCH) for it in network.reporters
        ]
        return all(len(reasons) == 1 for reasons in found)

    await network.until(is_proven, "the agent's second proof")

    # The next proposer restarts with an empty database, so it does not know whose chip it is.
    new = network.reporters[proposer(SECOND_EPOCH)]
    # A kill could cut off its answer to the agent, which would then send the proof again.
    new.end()
    new.set(RACKSTREAM_ORACLE_DATABASE_URL=network.database_url("new"))
    # It must not index the last report yet: that would fetch cluster 1's proofs from a peer.
    start = load(network.stage.deployments, LOCAL_CHAIN_ID).contracts["MetricsOracle"].block
    blocks = (await network.client.block()).number - start
    new.set(RACKSTREAM_ORACLE_CONFIRMATIONS=str(blocks))
    new.start()
    await network.ready([new])
    await network.give_manifests([new])
    proof = cluster_2_proof(
        network, SECOND_EPOCH, [HEALTHY_GPU, FAULTY_GPU, site.pledged]
    ).to_json()
    assert all([(await submit(reporter, proof)).is_success for reporter in network.reporters])
    assert await unproven_gpus(network, new, SECOND_CLUSTER, SECOND_EPOCH) == {}
    # It lacks the agents' first batches, so it waits for the deadline. Its turn comes again.
    await network.move_to(epoch_end(SECOND_EPOCH))
    await measure_cluster_2(network, site, SECOND_EPOCH)

    async def has_the_hour(reporter):
        (sender,) = (await network.get(reporter, f"/v1/clusters/{CLUSTER}")).json()["agents"]
        return sender["throughMs"] >= epoch_end(SECOND_EPOCH) * 1_000 - 1

    for reporter in network.reporters:
        if reporter is not new:
            await network.until(partial(has_the_hour, reporter), "the agent's last samples")
    await network.move_to(epoch_end(SECOND_EPOCH) + 2 * CLOSE_SECONDS)
    readings = [await network.reported(SECOND_EPOCH, it) for it in (CLUSTER, SECOND_CLUSTER)]
    assert [reading.available_gpu_seconds for reading in readings] == [2 * 7 * 3_600, 2 * 3_600]
    (report,) = await network.reports(SECOND_EPOCH)
    assert report["transmitter"] == new.account.address
    network.anvil.mine(blocks)

    async def is_indexed():
        return (await network.get(new, f"/v1/clusters/{CLUSTER}/reports/{SECOND_EPOCH}")).is_success

    await network.until(is_indexed, "the report")


async def test_accept__one_of_eight_gpus_unproven__fails(network, site):
    """Seven of the eight GPUs were proven in each of the two reported hours."""

    class Vehicle(Contract):
        ABI = "Vehicle"

    vehicle = Vehicle(network.client, site.vehicle)
    await transact(network, LESSEE, vehicle.address, vehicle.encode("accept"))
    (tested,) = await vehicle.events(["HardwareTested"], from_block=0)
    assert tested.fields["passed"] is False
    assert tested.fields["availableGpuSeconds"] == 2 * 7 * 3_600


async def test_audit__proofs_verified_again__agrees_until_one_is_altered(network, tmp_path):
    async def audited(reporters):
        source = SampleSource(tmp_path, reporters)
        try:
            result = await SystemAudit(
                Platform(network.client, deployment_of(network)), samples=source
            ).run()
        finally:
            await source.close()
        return result.counts(Section.REPORTS)

    # Two reports have three findings each: one of their own, and one per cluster. Two more are
    # about the figures that waited in the dispute window.
    agreed = {Outcome.AGREES: 8, Outcome.DIFFERS: 0, Outcome.UNCHECKED: 0}
    assert await audited([reporter.url for reporter in network.reporters]) == agreed
    for path in (tmp_path / "proofs").iterdir():
        lines, _, batches = path.read_bytes().partition(b"\n\n")
        altered = []
        for proof in map(parse_proof, lines.splitlines()):
            # The agents sign them again, but the chips answered other challenges.
            again = replace(proof, challenges=[*proof.challenges, bytes(65)])
            signer = AGENTS[proof.cluster_id - 1].signer
            altered.append(again.signed_by(signer, network.stage.domain).to_json())
        path.write_bytes(b"\n".join(altered) + b"\n\n" + batches)
    assert (await audited([]))[Outcome.DIFFERS] == 2 * 3
    assert "loop crashed" not in "".join(reporter.log() for reporter in network.reporters)
