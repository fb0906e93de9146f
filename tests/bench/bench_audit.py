"""`rackstream audit` of a million samples and 100,000 transfers of shares, as a user runs it."""

import json
import os
import resource
import subprocess
import sys
import time
from dataclasses import replace
from pathlib import Path

import pytest
from ape import networks
from ape.api import AccountAPI
from eth_account.signers.local import LocalAccount
from rich.console import Console

from rackstream.chain import deployments
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.eip712 import agent_domain, oracle_domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.figures import epoch_figures
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.reports import ClusterReport, Report
from rackstream.domain.telemetry.samples import Sample, SampleBatch, SampleSet, sign_batch
from rackstream.domain.types import (
    STILL_IN_SERVICE_MS,
    ClusterId,
    EnergySource,
    Epoch,
)
from tests.bench.tables import WIDTH, Aim, Table, aims
from tests.support.chain.node import Call, node_of_ape
from tests.support.contracts.oracle import reporter_keys
from tests.support.contracts.scenario import EPOCH_SECONDS, SHARE, Scenario, travel_to_epoch
from tests.support.features.auditing import deployment_of

GPUS = 1_000
SAMPLES_AN_HOUR = 60
MINUTE_MS = 60_000
TRANSFERS_A_BLOCK = 200
GPUS_A_BATCH = 100
WATTS = 700
AGENT = Signer(b"\x01" * 32)
AIM_SECONDS = 300


@pytest.fixture(scope="module")
def scale(request: pytest.FixtureRequest) -> float:
    return float(request.config.getoption("--audit-scale"))


def gpu_set(cluster_id: int) -> GpuSet:
    return GpuSet(
        ClusterId(cluster_id),
        (
            GpuRecord(f"GPU-{number:05}", AGENT.address, 0, STILL_IN_SERVICE_MS, MINUTE_MS)
            for number in range(GPUS)
        ),
    )


class Publisher:
    """Writes signed samples into a folder, and posts the reports of a reporter on chain."""

    def __init__(self, scenario: Scenario, folder: Path, gpus: GpuSet, key: LocalAccount) -> None:
        self.oracle, self.sender = scenario.system.oracle, scenario.deployer
        self.folder, self.gpus = folder, gpus
        self.reporter = Signer(bytes(key.key))
        deployment = deployment_of(scenario.system)
        address = deployment.address_of("MetricsOracle")
        self.agents = agent_domain(deployment.chain_id, address)
        self.reports = oracle_domain(deployment.chain_id, address)
        self.sequence = 0
        self._write("gpus", gpus.root, gpus.to_manifest())

    def publish(self, epoch: Epoch) -> None:
        """Report an hour in which every GPU was sampled each minute."""
        start_ms = epoch * EPOCH_SECONDS * 1_000
        samples, ids = [], []
        for first in range(0, GPUS, GPUS_A_BATCH):
            some = [
                Sample(gpu.gpu_id, start_ms + minute * MINUTE_MS, 5_000, 4_000, minute * 10**7, 0)
                for gpu in self.gpus.gpus[first : first + GPUS_A_BATCH]
                for minute in range(SAMPLES_AN_HOUR)
            ]
            self.sequence += 1
            batch = SampleBatch.of(
                self.gpus.cluster_id, AGENT.address, self.sequence, start_ms, EnergySource.METERED,
                some,
            )  # fmt: skip
            batch_id = batch.digest(self.agents)
            ids.append(to_hex(batch_id))
            self._write("batches", batch_id, sign_batch(batch, AGENT, self.agents).to_json())
            samples += some
        chosen = SampleSet(samples, start_ms, start_ms + EPOCH_SECONDS * 1_000)
        figures = epoch_figures(self.gpus, epoch, chosen.samples, WATTS)
        report = Report(
            int(self.oracle.reporterSetId()), epoch, 0, [ClusterReport(figures, chosen.root)]
        )
        cluster = {
            "clusterId": self.gpus.cluster_id,
            "batchIds": ids,
            "sampleRoot": to_hex(chosen.root),
        }
        self._write("proposals", report.root, json.dumps([cluster]))
        self.oracle.postReport(
            (report.reporter_set_id, epoch, 0, report.root),
            report.figures,
            self.reporter.sign(report.digest(self.reports)),
            sender=self.sender,
        )

    def _write(self, kind: str, name: bytes, content: str | bytes) -> None:
        path = self.folder / kind / f"{to_hex(name)}.json"
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content.encode() if isinstance(content, str) else content)


def transfer(scenario: Scenario, share: object, holders: list[AccountAPI], count: int) -> None:
    """Transfer shares around, many in a block."""
    with node_of_ape() as node:
        node.request("evm_setAutomine", False)
        try:
            for number in range(count):
                sender, receiver = (holders[(number + offset) % len(holders)] for offset in (0, 1))
                call = Call(share, "transfer", (str(receiver.address), 1 + number % 97))  # type: ignore[arg-type]
                node.request(
                    "eth_sendTransaction",
                    {
                        "from": str(sender.address),
                        "to": str(call.contract.address),
                        "data": call.data,
                        "gas": hex(150_000),
                    },
                )
                if number % TRANSFERS_A_BLOCK == TRANSFERS_A_BLOCK - 1 or number == count - 1:
                    node.request("evm_mine")
        finally:
            node.request("evm_setAutomine", True)


def test_audit__a_million_samples_and_many_transfers__time(
    scenario, oracle_admin, holder, other_holder, customer, scale, tmp_path
):
    system, holders = scenario.system, [holder, other_holder, customer]
    gpus = gpu_set(int(system.registry.clusterCount()) + 1)
    cluster_id, share = scenario.live_cluster(
        holders, [1_000 * SHARE] * 3, gpuSetRoot=gpus.root, gpuCount=GPUS
    )
    assert cluster_id == gpus.cluster_id
    (key,) = reporter_keys(1)
    system.oracle.setReporters([key.address], sender=oracle_admin)
    first = int(system.registry.epochRange(cluster_id).firstEpoch)
    hours = max(round(scale * 1_000_000 / (GPUS * SAMPLES_AN_HOUR)), 1)
    transfers = max(round(scale * 100_000), 1)
    travel_to_epoch(first + hours)
    publisher = Publisher(scenario, tmp_path / "samples", gpus, key)
    for epoch in range(first, first + hours):
        publisher.publish(Epoch(epoch))
    transfer(scenario, share, holders, transfers)

    record = deployment_of(system)
    deployments.save(tmp_path, replace(record, shares={}))
    command = [sys.executable, "-m", "rackstream", "audit", "--json"]
    before, started = resource.getrusage(resource.RUSAGE_CHILDREN), time.monotonic()
    done = subprocess.run(
        [*command, "--samples", str(tmp_path / "samples")],
        env={
            **os.environ,
            "RACKSTREAM_CHAIN_ID": str(record.chain_id),
            "RACKSTREAM_RPC_URL": str(networks.active_provider.http_uri),
            "RACKSTREAM_DEPLOYMENTS_DIR": str(tmp_path),
        },
        capture_output=True,
        text=True,
        check=False,
    )
    seconds = time.monotonic() - started
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    result = json.loads(done.stdout or "{}")
    assert done.returncode == 0, done.stderr or result
    processor = used.ru_utime + used.ru_stime - before.ru_utime - before.ru_stime
    rows = [
        ("samples recomputed", f"{result['samples']:,}"),
        ("transfers replayed", f"{transfers:,}"),
        ("seconds", f"{seconds:.1f}"),
        ("processor seconds", f"{processor:.1f}"),
        ("largest process, MiB", f"{used.ru_maxrss / 1024:.0f}"),
    ]
    aim = Aim(f"at most {AIM_SECONDS} seconds", seconds <= AIM_SECONDS, f"{seconds:.0f}")
    console = Console(width=WIDTH)
    console.print(Table("Audit", ("what", "is"), rows).rich(), aims([aim]).rich())
    assert result["samples"] == hours * GPUS * SAMPLES_AN_HOUR
