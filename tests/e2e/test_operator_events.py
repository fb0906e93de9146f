"""Follows the operator guide's table "When something changes" on an offered cluster with a loan.

Uptime is what the real reporter computes from samples that each machine signs with its own key.
"""

import asyncio
import json
import re
import shutil
from contextlib import chdir
from fractions import Fraction

import httpx
import pytest

import rackstream
from rackstream.chain.record import local_urls
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import epoch_at, epoch_end, epoch_start
from rackstream.features.shortcuts import hours
from rackstream.hosting import config, hardware, keystores, serve, status, successors
from rackstream.hosting.checks.chain import _last_hour
from rackstream.kit.cli.accounts import unlock
from tests.support.hosting import run

USD = 10**6
RENT = 2
PRICE = 140_000
SHARES = 1_000
LIFE_SECONDS = 5 * 365 * 86_400
IDLE = hours.GpuHour(uptime=Fraction(1), utilisation=Fraction(0), watts=Fraction(100))
HOLDER, LENDER, SPONSOR, OPERATOR, SUCCESSOR, TRUSTEE = (f"TEST::{n}" for n in (1, 3, 7, 8, 9, 61))


class Site:
    """The operator's machines. `running` has the working GPUs of each, by its folder's name."""

    def __init__(self, platform, folder, monkeypatch):
        self.platform = platform
        self.folder = folder
        self.monkeypatch = monkeypatch
        self.running = {}
        self.rpc_url = platform.web3.provider.endpoint_uri
        self.records = folder / "chain" / "deployments"
        self.reporter = local_urls.load(self.records).reporters[0]

    def at(self, machine, line):
        (self.folder / machine).mkdir(exist_ok=True)
        with chdir(self.folder / machine):
            result = run(line)
        assert result.exit_code == 0, result.output
        return result.output

    def by(self, account, line):
        return self.at("first", f"{line} --account {account} --yes")

    def file(self, machine):
        return config.read(self.folder / machine / "rackstream.toml")

    def read(self, reader):
        async def read():
            platform = status.platform_of(self.file("first"))
            try:
                return await reader(platform)
            finally:
                await platform.client.close()

        return asyncio.run(read())

    def install(self, machine, gpus, role="--as node"):
        async def find(_):
            return hardware.Hardware(gpus, {"source": "nvml"}, "H100")

        self.monkeypatch.setattr(hardware, "find", find)
        joining = f"--rpc-url {self.rpc_url} --platform {self.records} --reporter {self.reporter}"
        self.at(machine, f"init {role} --cluster 1 {joining} --yes")
        self.running[machine] = gpus

    def change_gpus(self, options):
        """The operator edits its manifest, and the trustee runs the command that this prints."""
        said = self.at("first", f"apply {options} --yes")
        return self.by(TRUSTEE, re.search(r"`rackstream (cluster spec schedule .*?)`", said)[1])

    def await_change(self):
        """Submit the manifest as `serve` does, and wait until the scheduled change applies."""
        self.read(lambda chain: serve._submit_manifest(self.file("first"), chain, set(), print))
        first = json.loads(self.at("first", "cluster spec view 1 --json"))["fromEpoch"]
        self.wait(epoch_start(first) - self.now())

    def now(self):
        return int(self.platform.advance(seconds=1).timestamp())

    def wait(self, seconds):
        until = self.now() + seconds
        if days := seconds // 86_400:
            self.platform.simulate(1, days, rent=RENT)
        self.platform.advance(seconds=max(until - self.now(), 1))

    def vote(self, proposed):
        proposal = re.search(r"Proposal (0x\w+) is made", proposed)[1]
        self.wait(3 * 86_400)
        self.by(HOLDER, f"vote cast 1 {proposal} for")
        self.wait(7 * 86_400)
        self.by(HOLDER, f"vote execute 1 {proposal}")

    def follow(self, request):
        """Run the commands that a request for consent prints."""
        sponsor, lender, propose, execute = re.findall(r"  \d\. .*`rackstream (.*?)`", request)
        self.by(SPONSOR, sponsor)
        self.by(LENDER, lender)
        self.vote(self.by(TRUSTEE, propose))
        self.by(OPERATOR, execute)
        self.await_change()

    async def _measure(self, chain, epoch):
        agent = hours.SimulatedAgent(chain, [self.reporter], print)
        await hours.move_clock(chain, epoch_end(epoch) - 5)
        for machine, uuids in self.running.items():
            file = self.file(machine)
            signer = Signer(unlock("agent", file.keys / "agent.json"))
            idle = dict.fromkeys(uuids, IDLE)
            async with httpx.AsyncClient() as http:
                for batch in agent._batches(file.gpus, epoch, idle, signer):
                    await hours._post_batch(http, self.reporter, batch)
        await agent.finish([1], epoch)
        return await _last_hour(chain, 1)

    def check(self, *, up, of):
        """Measure an hour and earn for a day. Then compare uptime, book value and rent."""
        epoch = epoch_at(self.now()) + 1
        hour = self.read(lambda chain: self._measure(chain, epoch))
        assert (hour.available_gpu_seconds, hour.contracted_gpu_seconds) == (up * 3_600, of * 3_600)

        days = self.platform.simulate(1, 1, uptime=up / of, utilisation=0.4, rent=RENT)
        age = self.now() - epoch_start(self.read(lambda chain: chain.cluster(1)).first_epoch)
        state = self.read(lambda chain: chain.waterfall.state(1))
        hardware_usd6 = PRICE * USD * of / 4 * (1 - age / LIFE_SECONDS)
        equity_usd6 = hardware_usd6 + state.reserve_assigned - days.debt_usd6
        cluster = self.platform.cluster(1)
        assert self.platform.portfolio(HOLDER).valuation.book_usd6 == pytest.approx(
            equity_usd6, rel=0.001
        )
        assert cluster.forecast.rent_usd6 == pytest.approx(RENT * USD, rel=0.005)


@pytest.fixture
def site(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    with rackstream.local(tmp_path / "chain", quiet=True) as platform:
        platform.create_cluster(
            "Cloud",
            "CLD",
            gpus=4,
            model="H100",
            holders={HOLDER: SHARES},
            share_price=130,
            loans=[{"lender": LENDER, "dollars": 10_000, "rate": "11%", "months": 48}],
            issuer=SPONSOR,
            operator=OPERATOR,
            forecast={"rent": 2.5, "utilisation": 0.7},
        ).send()
        platform.simulate(1, 31, rent=RENT)
        site = Site(platform, tmp_path, monkeypatch)
        site.install("first", ["GPU-a", "GPU-b"], f"--account {OPERATOR}")
        site.install("node", ["GPU-c", "GPU-d"])
        site.change_gpus("--add-gpus ../node/gpus.json")
        site.await_change()
        site.by(HOLDER, "vote delegate 1")
        yield site


def replace_dead_gpu(site):
    site.running["node"] = ["GPU-c"]
    site.check(up=3, of=4)
    site.at("node", "apply --replace-gpu GPU-d GPU-e")
    site.running["node"].append("GPU-e")
    site.change_gpus("--replace-gpu GPU-d GPU-e")
    site.await_change()


def restore_after_maintenance(site):
    site.at("node", "backup ../node.tar")
    shutil.copy(site.folder / "node/keys/backup.password", site.folder)
    shutil.rmtree(site.folder / "node")
    gpus = site.running.pop("node")
    site.check(up=2, of=4)
    site.at("node", "restore ../node.tar --password-file ../backup.password --yes")
    site.running["node"] = gpus


def replace_key(site):
    def due():
        return site.read(lambda chain: successors.find_due(site.file("node"), chain))

    site.at("node", "key replace agent --yes")
    site.change_gpus("--replace-node GPU-c ../node/gpus.json")
    assert due() == []
    site.await_change()
    assert due() == ["agent"]
    keystores.retire(site.file("node").keys, "agent")


def replace_machine(site):
    del site.running["node"]
    site.install("new", ["GPU-f", "GPU-g"])
    site.change_gpus("--replace-node GPU-c ../new/gpus.json")
    site.await_change()


def lose_machine(site):
    del site.running["new"]
    site.follow(site.change_gpus("--remove-node GPU-f"))


def pay_insurance(site):
    site.platform.fund(OPERATOR, 65_000)
    site.by(OPERATOR, "income pay 1 --dollars 65000 --one-off --ref claim-1")


def raise_costs(site):
    site.follow(site.by(TRUSTEE, "cluster spec schedule 1 --set tariff=0.13"))
    epoch = epoch_at(site.now())
    spec, _ = site.read(lambda chain: chain.registry.spec_at(1, epoch))
    assert spec.tariff_usd6_per_kwh == 130_000


def hand_over(site):
    def duties():
        with chdir(site.folder / "first"):
            return run("status").output

    assert "withdraw-costs" not in duties()
    proposed = site.by(
        HOLDER, f"vote propose 1 --operator {SUCCESSOR} --dismiss-operator {OPERATOR}"
    )
    state = site.read(lambda chain: chain.waterfall.state(1))
    unwithdrawn = f"not withdrawn ${state.operator_earned // USD:,}."
    assert unwithdrawn in proposed
    assert unwithdrawn in duties()
    site.vote(proposed)
    site.wait(14 * 86_400)
    site.by(OPERATOR, "income withdraw-costs 1")
    assert "withdraw-costs" not in duties()
    for line in re.findall(
        r"`rackstream (consent execute .*?)`", site.at("first", "consent list 1")
    ):
        site.by(SUCCESSOR, line)
    assert "no final cost" in site.by(SUCCESSOR, "income withdraw-costs 1")
    assert "is not" in site.by(SPONSOR, f"cluster dismiss-operator 1 --who {OPERATOR}")


def test_operators_guide__each_event__leaves_uptime_book_value_and_rent_right(site):
    for event in (replace_dead_gpu, restore_after_maintenance, replace_key, replace_machine):
        event(site)
        site.check(up=4, of=4)
    for event in (lose_machine, pay_insurance, raise_costs, hand_over):
        event(site)
        site.check(up=2, of=2)
