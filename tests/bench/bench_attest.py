"""How many reports of chips a reporter verifies and stores, beside bare P-384 verification."""

import asyncio
import json
import time
from itertools import count, islice
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from typing import NamedTuple

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA384
from rich.console import Console

from rackstream.base.store.database import Database
from rackstream.base.store.embedded import EmbeddedPostgres
from rackstream.base.store.samples.proofs import ProofStore
from rackstream.domain.attestation.admission import judge
from rackstream.domain.attestation.promise import name_with_pdi
from rackstream.domain.attestation.proofs import parse_proof
from rackstream.domain.signing.eip712 import agent_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_start
from rackstream.domain.telemetry.gpu_set import GpuRecord
from rackstream.domain.telemetry.roster import Roster
from rackstream.domain.telemetry.rules import NEW_SWITCH_OVERS, schedule_of
from rackstream.domain.types import LOCAL_CHAIN_ID, STILL_IN_SERVICE_MS
from rackstream.oracle.server.proofs.admissions import Admissions
from rackstream.oracle.server.proofs.intake import ProofIntake
from rackstream.oracle.server.samples.workers import Workers
from rackstream.simulate.localnet import dev_accounts
from tests.bench.tables import FOLDER, WIDTH, Aim, Table, aims
from tests.support.measuring.proving import FAMILY, MODEL, proof_of


class Agent(NamedTuple):
    address: str
    signer: Signer


# With at most 4,096 GPUs, all work is done in this process, whose CPU time is measured.
NODES, GPUS_PER_NODE = 96, 8
GPUS = NODES * GPUS_PER_NODE
EPOCH = 480_000
AIM = 1_000
# All in one shard.
_KEYS = (Signer(number.to_bytes(32)) for number in count(1))
_SIGNERS = islice((signer for signer in _KEYS if signer.address.startswith("0x00")), NODES)
AGENTS = [Agent(signer.address, signer) for signer in _SIGNERS]
DOMAIN = agent_domain(LOCAL_CHAIN_ID, AGENTS[0].address)
NAMES = {
    agent: [name_with_pdi(f"GPU-{node}-{n}", node << 8 | n) for n in range(GPUS_PER_NODE)]
    for node, agent in enumerate(AGENTS)
}


def returning(value):
    async def answer(*_):
        return value

    return answer


def proofs_of(epoch: int) -> list[bytes]:
    return [proof_of(DOMAIN, agent, 1, epoch, NAMES[agent]).to_json() for agent in AGENTS]


def bare_rate() -> float:
    key, report = ec.generate_private_key(ec.SECP384R1()), bytes(4_096)
    public, signature = key.public_key(), key.sign(report, ec.ECDSA(SHA384()))
    started = time.process_time()
    for _ in range(GPUS):
        public.verify(signature, report, ec.ECDSA(SHA384()))
    return GPUS / (time.process_time() - started)


def verifier_rate() -> float:
    """Without reading the proofs and without storing them; the certificates are known."""
    proofs = [parse_proof(body) for body in proofs_of(EPOCH)]
    known = {}
    for proof in proofs:
        known |= judge(proof, FAMILY, DOMAIN, {})[1]
    started = time.process_time()
    judged = [judge(proof, FAMILY, DOMAIN, known)[0] for proof in proofs]
    rate = GPUS / (time.process_time() - started)
    assert sum(not it.refusal for verdicts in judged for it in verdicts) == GPUS
    return rate


async def measure(store: ProofStore) -> dict[str, float]:
    """GPUs per CPU second of the reporter's own code; only the chain's answers are fixed."""
    spec = SimpleNamespace(gpu_model=MODEL)
    watch = SimpleNamespace(
        current=lambda: None,
        snapshot=SimpleNamespace(reporter_set_id=1, next_epochs={}),
        cluster=returning(SimpleNamespace(first_epoch=1, last_epoch=0)),
        spec=returning(spec),
    )
    history = SimpleNamespace(
        reporter_sets=returning([[reporter.address for reporter in dev_accounts.REPORTERS]]),
        spec=returning((spec, 0)),
        standing=returning({}),
    )
    roster = Roster.of(
        GpuRecord(name, agent.address, 0, STILL_IN_SERVICE_MS, 60_000)
        for agent, names in NAMES.items()
        for name in names
    )
    shared = {"watch": watch, "history": history, "store": store}
    shared["schedule"] = schedule_of(NEW_SWITCH_OVERS, {})
    now = epoch_start(EPOCH + 1)
    intake = ProofIntake(
        **shared,
        clock=SimpleNamespace(now=lambda: now, now_ms=lambda: (EPOCH + 1) * EPOCH_MS),
        roster_at=returning(roster),
        workers=Workers(),
        signer=None,
        domain=DOMAIN,
    )
    rates = {}
    for name, epoch in (("firstHour", EPOCH), ("laterHours", EPOCH + 1)):
        bodies = await asyncio.to_thread(proofs_of, epoch)
        started = time.process_time()
        judged = await asyncio.gather(*map(intake.submit, bodies))
        rates[name] = GPUS / (time.process_time() - started)
        assert sum(not it.refusal for proof in judged for it in proof.verdicts) == GPUS
    started = time.process_time()
    assert not await Admissions(**shared).unproven(1, EPOCH + 1, roster, roster.shards)
    return rates | {"admission": GPUS / (time.process_time() - started)}


async def test_attest__two_hours_of_proofs__published():
    # A server of its own, which writes through to the disk.
    with (
        TemporaryDirectory(prefix="rackstream-postgres-") as folder,
        EmbeddedPostgres(Path(folder) / "data") as postgres,
    ):
        database = Database(postgres.url("attest"))
        await database.open()
        try:
            rates = {
                "bare": await asyncio.to_thread(bare_rate),
                **await measure(ProofStore(database)),
                "verifier": await asyncio.to_thread(verifier_rate),
            }
        finally:
            await database.close()
    FOLDER.mkdir(parents=True, exist_ok=True)
    (FOLDER / "attest.json").write_text(json.dumps(rates, indent=1) + "\n")
    words = {
        "bare": "bare P-384 verification",
        "verifier": "verified, with known certificates",
        "firstHour": "verified and stored, with new certificates",
        "laterHours": "verified and stored, in later hours",
        "admission": "admitted when the hour closes",
    }
    lines = [[text, f"{rates[name]:,.0f}"] for name, text in words.items()]
    found = rates["laterHours"]
    aim = Aim(f"{AIM:,} reports a second on one core", found >= AIM, f"{found:,.0f}")
    for table in (Table("Reports of chips", ["", "per CPU second"], lines), aims([aim])):
        Console(width=WIDTH).print(table.rich())
