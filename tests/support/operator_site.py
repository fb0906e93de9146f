"""An operator's machines, as folders, beside a local platform with a real reporter."""

import asyncio
import json
import re
from contextlib import chdir
from fractions import Fraction
from pathlib import Path
from unittest.mock import patch

from rackstream.chain.record import local_urls
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import epoch_at, epoch_end, epoch_start, epoch_window_ms
from rackstream.domain.types import EnergySource
from rackstream.host.machine import config, hardware, serve, status
from rackstream.host.machine.checks.chain import _last_hour
from rackstream.kit.cli.accounts import unlock
from rackstream.library.shortcuts import hours
from rackstream.own.clusters import gpu_manifests
from tests.support.cli.hosting import run

RENT = 2
IDLE = hours.GpuHour(uptime=Fraction(1), utilisation=Fraction(0), watts=Fraction(100))
HOLDER, LENDER, SPONSOR, OPERATOR, SUCCESSOR, TRUSTEE = (f"TEST::{n}" for n in (1, 3, 7, 8, 9, 61))


class Site:
    """The operator's machines. `running` has the working GPUs of each, by its folder's name."""

    def __init__(self, platform, folder, monkeypatch):
        self.platform = platform
        self.folder = folder
        monkeypatch.setattr(hardware, "find", self._find_hardware)
        self.running = {}
        self.rpc_url = platform.web3.provider.endpoint_uri
        self.records = folder / "chain" / "deployments"
        self.reporter = local_urls.load(self.records).reporters[0]

    async def _find_hardware(self, _):
        return hardware.Hardware(self.running.get(Path.cwd().name, []), {"source": "nvml"}, "H100")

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

    def install(self, machine, gpus, role="--as node --cluster 1"):
        self.running[machine] = gpus
        joining = f"--rpc-url {self.rpc_url} --platform {self.records} --reporter {self.reporter}"
        self.at(machine, f"init {role} {joining} --yes")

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
        registered = gpu_manifests.download(self.reporter, 1, epoch)
        for machine, uuids in self.running.items():
            key = unlock("agent", self.file(machine).keys / "agent.json")
            # An agent leaves out the GPUs that are not registered for it.
            own = registered.agent_gpus(Signer(key).address)
            idle = {gpu.uuid: IDLE for gpu in own if gpu.uuid in uuids}
            if samples := hours.cluster_samples(registered, epoch, idle):
                period = range(*epoch_window_ms(epoch))
                with patch.object(hours, "well_known_key", return_value=key):
                    batches = agent.sign(1, samples, period, 0, EnergySource.MODELLED)
                await agent.deliver(batches)
        await agent.finish([1], epoch)
        return await _last_hour(chain, 1)

    def measure(self):
        """Let the next hour pass. Return its GPUs that were up, and those that were registered."""
        epoch = epoch_at(self.now()) + 1
        hour = self.read(lambda chain: self._measure(chain, epoch))
        return hour.available_gpu_seconds / 3_600, hour.contracted_gpu_seconds / 3_600
