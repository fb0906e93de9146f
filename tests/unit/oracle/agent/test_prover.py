"""The agent's hourly proofs, against four doubles of reporters."""

import asyncio
import os
from types import SimpleNamespace

import httpx
import pytest

from rackstream.domain.attestation.admission import judge
from rackstream.domain.attestation.proofs import parse_proof
from rackstream.domain.errors import SourceUnavailable
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import agent_domain
from rackstream.domain.telemetry.epochs import EPOCH_MS
from rackstream.domain.types import LOCAL_CHAIN_ID
from rackstream.oracle.agent import prover as provers
from rackstream.oracle.agent.collector import command_collector, simulated_collector
from rackstream.oracle.agent.sources.named_chips import NamedChips
from rackstream.oracle.agent.sources.nvml import NvmlMeter
from rackstream.simulate.localnet import dev_accounts
from tests.support.measuring.proving import FAMILY, challenges_of
from tests.unit.oracle.agent.nvml_stand_in import Gpu, NvmlStandIn

(AGENT,) = dev_accounts.agents(1)
DOMAIN = agent_domain(LOCAL_CHAIN_ID, AGENT.address)
TWO_GPUS = ["GPU-a+00000000000000A1", "GPU-b+00000000000000B2"]
EPOCH = 100


class Node:
    """A prover, and reporters that need proofs of EPOCH only. Ports name the reporters."""

    def __init__(self, folder, reporters_up=4, names=TWO_GPUS):
        self.folder, self.reporters_up, self.names = folder, reporters_up, names
        self.gpus_per_attempt, self.received_proofs, self.silent_chips = [], [], set()
        self.now_ms = EPOCH * EPOCH_MS
        self.restart()

    def restart(self, retry_seconds=0):
        self.prover = provers.Prover(
            names=lambda: self.names,
            collector=self.collect,
            client=httpx.AsyncClient(transport=httpx.MockTransport(self.answer)),
            reporters=[f"http://127.0.0.1:{number}" for number in range(1, 5)],
            clock=SimpleNamespace(now_ms=lambda: self.now_ms),
            signer=AGENT.signer,
            domain=DOMAIN,
            cluster_id=1,
            folder=self.folder,
            retry_seconds=retry_seconds,
        )

    async def collect(self, nonce, pdis):
        self.gpus_per_attempt.append(len(pdis))
        if self.silent_chips >= set(pdis):
            raise SourceUnavailable("nvattest failed")
        return await simulated_collector(FAMILY)(nonce, set(pdis) - self.silent_chips)

    def answer(self, request):
        if request.url.port > self.reporters_up:
            return httpx.Response(404)
        if request.method == "GET":
            epoch = int(request.url.path.rpartition("/")[2])
            signature = challenges_of(DOMAIN, epoch, dev_accounts.REPORTERS)[request.url.port - 1]
            fields = {"signature": to_hex(signature), "isNeeded": epoch == EPOCH, "spreadMs": 0}
            return httpx.Response(200, json=fields)
        proof = parse_proof(request.content)
        self.received_proofs.append(proof.verify(DOMAIN))
        verdicts, _ = judge(proof, FAMILY, DOMAIN, {})
        reports = [{"gpuId": to_hex(it.gpu_id), "refusal": it.refusal or None} for it in verdicts]
        return httpx.Response(200, json={"reports": reports})

    async def step(self):
        await self.prover.step()
        await asyncio.gather(*self.prover._hours[EPOCH].deliveries)


@pytest.mark.parametrize(
    ("reporters_up", "gpus_per_attempt"),
    [pytest.param(2, [2], id="one attempt for both GPUs"), pytest.param(1, [], id="no attempt")],
)
async def test_step__some_of_four_reporters_are_down__proves_only_if_over_a_third_are_up(
    tmp_path, reporters_up, gpus_per_attempt
):
    node = Node(tmp_path, reporters_up, names=TWO_GPUS)
    await node.step()
    await node.step()
    assert node.gpus_per_attempt == gpus_per_attempt


async def test_step__a_chip_does_not_answer__is_asked_again_and_alerts(tmp_path, monkeypatch):
    node = Node(tmp_path, reporters_up=4, names=TWO_GPUS)
    node.silent_chips = {"00000000000000B2"}
    await node.step()
    await node.step()
    assert node.prover.alerts == []

    monkeypatch.setattr(provers, "ALERT_SECONDS", 0)
    assert node.prover.alerts == ["GPU GPU-b+00000000000000B2 is unproven: nvattest failed"]
    node.silent_chips = set()
    await node.step()
    assert node.gpus_per_attempt == [2, 1, 1]
    assert node.prover.alerts == []


async def test_step__after_a_restart__sends_the_stored_proof_and_later_deletes_it(tmp_path):
    """Each of the two steps sends the proof to four reporters."""
    node = Node(tmp_path, reporters_up=4, names=TWO_GPUS)
    await node.step()
    node.restart(retry_seconds=60)
    await node.step()

    assert node.gpus_per_attempt == [2]
    assert len(node.received_proofs) == 2 * 4
    assert len(set(node.received_proofs)) == 1

    # A proof is kept for two more epochs.
    node.now_ms += 3 * EPOCH_MS
    await node.prover.step()
    assert not os.listdir(tmp_path)  # noqa: PTH208


async def test_step__more_than_64_gpus__sends_several_proofs(tmp_path):
    node = Node(
        tmp_path, reporters_up=2, names=[f"GPU-{number}+{number:016X}" for number in range(65)]
    )
    await node.step()
    assert len(set(node.received_proofs)) == 2


@pytest.mark.parametrize(
    "silent_chips",
    [
        pytest.param(set(), id="both chips answer"),
        pytest.param({name[-16:] for name in TWO_GPUS}, id="no chip answers"),
    ],
)
async def test_before_sending__last_hour_was_missed__waits_for_one_attempt(tmp_path, silent_chips):
    node = Node(tmp_path, reporters_up=4, names=TWO_GPUS)
    node.restart(retry_seconds=60)
    node.now_ms += EPOCH_MS
    node.silent_chips = silent_chips
    running = asyncio.create_task(node.prover.run())
    await node.prover.before_sending()
    assert node.gpus_per_attempt == [2]
    assert bool(node.received_proofs) == (not silent_chips)

    running.cancel()
    await asyncio.gather(running, return_exceptions=True)


@pytest.mark.parametrize(
    ("command", "seconds", "message"),
    [
        (["sh", "-c", "sleep 60 & wait"], 0.05, "did not end within 0.05 s"),
        # This child is not killed with the group, and holds the pipes. They must still be closed.
        (["bash", "-c", "set -m; sleep 3 & wait"], 0.3, "did not end within 0.3 s"),
        (["yes"], 60, "wrote more than 67108864 bytes"),
        (["sh", "-c", "echo no driver >&2; exit 3"], 60, "ended with status 3: no driver"),
        (["sh", "-c", "echo {}"], 60, "there is no report"),
        (["/no/such/nvattest"], 60, "cannot be started"),
    ],
)
async def test_command_collector__hangs_or_fails__names_the_cause(command, seconds, message):
    with pytest.raises(SourceUnavailable, match=message):
        await command_collector(command, os.environ, seconds)(bytes(32), [])


async def test_read__attested__names_end_in_the_pdi():
    nvml = NvmlStandIn(Gpu("GPU-a"))
    nvml.nvmlDeviceGetPdi = lambda _: 0xA1
    for meter in (NvmlMeter(nvml, with_pdi=True), NamedChips(NvmlMeter(nvml), TWO_GPUS)):
        assert [gpu.uuid for gpu in (await meter.read()).gpus] == ["GPU-a+00000000000000A1"]
        await meter.close()
