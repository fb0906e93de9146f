"""Random sequences of the events in the operator's guide, with overlaps and old backups.

The operator does what the guide and the commands say, and nothing else. Two things must hold:

- A key that was stolen and replaced is never registered again.
- Two hours after the last repair, each working GPU counts as up, unless its machine is additional
  and still waits for its notice period or for consent.
"""

import itertools
import os
import random
import re
import shutil
from contextlib import chdir

import pytest

import rackstream
from rackstream.domain.telemetry.epochs import epoch_at
from rackstream.domain.types import UINT32_MAX
from rackstream.host.machine import keystores, serve, successors
from rackstream.kit.cli.accounts import address_in
from rackstream.own.clusters import gpu_manifests
from tests.support.cli.hosting import run
from tests.support.operator_site import HOLDER, OPERATOR, SPONSOR, TRUSTEE, Site

SEEDS = os.environ.get("RACKSTREAM_TEST_SEQUENCES", "1").split(",")
EVENTS = int(os.environ.get("RACKSTREAM_TEST_EVENTS", "9"))

HOUR = 3_600
DAY = 24 * HOUR
REPAIR_SECONDS = 2 * HOUR + 180
"""The guide's two hours, and the time that a command allows for signing."""


class Operator:
    """Runs the guide's commands. `counting` names the machines whose GPUs have been in force."""

    def __init__(self, site, seed, *, is_offered):
        self.site = site
        self.random = random.Random(seed)
        self.is_offered = is_offered
        self.numbers = itertools.count(1)
        self.counting = set()
        self.stolen = set()
        self.backups = []
        self.edits = {}
        self.repaired_at = 0

    def new_gpus(self, count=2):
        return [f"GPU-{next(self.numbers)}" for _ in range(count)]

    def key_of(self, machine):
        return address_in(keystores.newest_of(self.site.file(machine).keys, "agent"))

    def registered(self, epoch):
        return gpu_manifests.download(self.site.reporter, 1, epoch)

    def node(self):
        return self.random.choice(sorted(self.site.running.keys() - {"first"}))

    def machine(self):
        return self.random.choice(sorted(self.site.running))

    def at(self, machine, line):
        said = self.site.at(machine, f"{line} --yes")
        print(f"--- {machine}$ rackstream {line}\n{said}")
        return said

    def apply(self, options="", line="apply"):
        """Run a command on the first machine, and have the trustee run the one that it prints."""
        said = self.at("first", f"{line} {options}")
        asked = re.search(r"`rackstream (cluster spec (schedule|cancel) .*?)`", said)
        if asked and self.is_offered:
            self.as_trustee(asked[1])
        self.serve()
        return said

    def as_trustee(self, line):
        with chdir(self.site.folder / "first"):
            result = run(f"{line} --account {TRUSTEE} --yes")
        print(f"--- trustee$ rackstream {line}\n{result.output}")
        # Only a repair goes before a scheduled change, and the offering caps the number of GPUs.
        refusals = "already has a specification change|number of GPUs is"
        assert result.exit_code == 0 or re.search(refusals, result.output)

    def serve(self):
        """Do the upkeep of each machine's `serve`, and look for stolen keys."""
        site = self.site
        site.read(lambda chain: serve._submit_manifest(site.file("first"), chain, set(), print))
        for machine in site.running:
            file = site.file(machine)
            for name in site.read(lambda chain, file=file: successors.find_due(file, chain)):
                keystores.retire(file.keys, name)
        assert not self.stolen & {gpu.agent for gpu in self.registered(UINT32_MAX)}

    def repair(self, options="", line="apply"):
        said = self.apply(options, line)
        self.repaired_at = self.site.now()
        return said

    def back_up(self, machine):
        archive = self.site.folder / f"{machine}-{next(self.numbers)}.tar"
        self.site.at(machine, f"backup {archive}")
        shutil.copy(self.site.file(machine).keys / "backup.password", f"{archive}.password")
        self.backups.append((machine, archive))

    def install(self, gpus=2):
        machine = f"node{next(self.numbers)}"
        self.site.install(machine, self.new_gpus(gpus))
        self.back_up(machine)
        return machine

    def wait(self, seconds):
        self.site.platform.advance(seconds=seconds)
        self.serve()
        now = self.site.now()
        in_force = self.registered(epoch_at(now))
        for machine, working in self.site.running.items():
            key = address_in(self.site.file(machine).keys / "agent.json")
            counted = {gpu.uuid for gpu in in_force.agent_gpus(key)}
            if counted == set(working):
                self.counting.add(machine)
            elif machine in self.counting:
                assert now < self.repaired_at + REPAIR_SECONDS, (machine, working, counted)

    # -- the guide's events -----------------------------------------------------------------------

    def gpu_dies(self):
        machine = self.machine()
        working = self.site.running[machine]
        dead = working.pop(self.random.randrange(len(working)))
        working += self.new_gpus(1)
        options = f"--replace-gpu {dead} {working[-1]}"
        if machine != "first":
            self.at(machine, f"apply {options}")
        self.repair(options)

    def key_is_stolen(self, machine=None):
        machine = machine or self.machine()
        file = self.site.file(machine)
        keys = set(map(address_in, file.keys.glob("agent*.json")))
        gpu = self.site.running[machine][0]
        if machine != "first":
            self.at(machine, "key replace agent")
            self.repair(f"--replace-node {gpu} ../{machine}/gpus.json")
        elif "--find-gpus" in self.repair(line="key replace agent"):
            self.repair(f"--remove-node {gpu} --find-gpus")
        self.stolen |= keys
        self.serve()

    def machine_is_replaced(self):
        old = self.node()
        gpus = self.site.running.pop(old)
        new = self.install(len(gpus))
        if old in self.counting:
            self.counting.add(new)
        self.repair(f"--replace-node {gpus[0]} ../{new}/gpus.json")

    def gpus_trade_machines(self):
        running = self.site.running
        node = self.node()
        if node not in self.counting:
            return
        ours = running["first"].pop()
        theirs = running[node].pop()
        running["first"].insert(0, theirs)
        running[node].insert(0, ours)
        self.at(node, f"apply --replace-gpu {theirs} {ours}")
        self.repair(f"--replace-gpu {ours} {theirs}")

    def machine_is_added(self):
        self.apply(f"--add-gpus ../{self.install()}/gpus.json")

    def machine_is_lost(self):
        if len(self.site.running) > 2:
            self.repair(f"--remove-node {self.site.running.pop(self.node())[0]}")
            if not self.is_offered:
                self.edit(pricePaid=f"${self.random.randrange(100, 140)},000")

    def costs_rise(self):
        tariff = f"0.1{next(self.numbers):03}"
        if self.is_offered:
            self.as_trustee(f"cluster spec schedule 1 --set tariff={tariff}")
        else:
            self.edit(tariff=f"${tariff}")

    def edit(self, **values):
        """Make these edits of rackstream.toml, and any earlier ones that a restore has lost."""
        self.edits |= values
        path = self.site.file("first").path
        for key, value in self.edits.items():
            path.write_text(
                re.sub(rf'(?m)^{key} = "[^"]*"', f'{key} = "{value}"', path.read_text())
            )
        self.apply()

    def disk_fails(self):
        machine = self.random.choice(["first", self.node()])
        archive = self.random.choice([path for name, path in self.backups if name == machine])
        key = self.key_of(machine)
        shutil.rmtree(self.site.folder / machine)
        self.at(machine, f"restore {archive} --password-file {archive}.password")
        if machine == "first":
            self.apply()
            self.edit()
            self.add_missing_machines()
        if self.key_of(machine) != key:
            self.key_is_stolen(machine)

    def add_missing_machines(self):
        """Repeat the additions that were not registered when the first machine's disk failed."""
        listed = {gpu.uuid for gpu in self.site.file("first").gpus}
        for machine, working in self.site.running.items():
            if missing := set(working) - listed:
                assert machine not in self.counting, missing
                self.apply(f"--add-gpus ../{machine}/gpus.json")


def start(platform, site, seed, *, is_offered):
    """Bring a cluster of two machines live."""
    operator = Operator(site, seed, is_offered=is_offered)
    if is_offered:
        platform.create_cluster(
            "Cloud",
            "CLD",
            gpus=4,
            model="H100",
            holders={HOLDER: 1_000},
            share_price=140,
            issuer=SPONSOR,
            operator=OPERATOR,
            forecast={"rent": 2.5, "utilisation": 0.7},
        ).send()
        site.install("first", operator.new_gpus(), f"--cluster 1 --account {OPERATOR}")
    else:
        site.install("first", operator.new_gpus(), "--account TEST::0")
        platform.fund("TEST::0")
        site.at("first", "apply --yes")
    operator.apply(f"--add-gpus ../{operator.install()}/gpus.json")
    operator.wait(8 * DAY)
    operator.back_up("first")
    assert operator.counting == site.running.keys()
    return operator


@pytest.mark.parametrize("seed", SEEDS)
@pytest.mark.parametrize("is_offered", [False, True], ids=["own", "offered"])
def test_operators_events__in_any_order__keep_stolen_keys_out_and_gpus_up(
    tmp_path, monkeypatch, seed, is_offered
):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    with rackstream.local(tmp_path / "chain", quiet=True) as platform:
        site = Site(platform, tmp_path, monkeypatch)
        operator = start(platform, site, f"{seed} {is_offered}", is_offered=is_offered)
        events = [
            operator.gpu_dies,
            operator.key_is_stolen,
            operator.machine_is_replaced,
            operator.gpus_trade_machines,
            operator.machine_is_added,
            operator.machine_is_lost,
            operator.costs_rise,
            operator.disk_fails,
            operator.disk_fails,
        ]
        # Every event occurs before any occurs again.
        rounds = (operator.random.sample(events, len(events)) for _ in itertools.count())
        for event in itertools.islice(itertools.chain.from_iterable(rounds), EVENTS):
            print(f"=== {event.__name__}")
            event()
            if operator.random.random() < 0.5:
                operator.back_up(operator.machine())
            operator.wait(operator.random.choice([1, 1, HOUR // 2, REPAIR_SECONDS, 6 * DAY]))
            if operator.random.random() < 0.3:
                operator.apply()

        operator.wait(REPAIR_SECONDS)
        operator.apply()
        operator.wait(8 * DAY)

        # `counting` names the machines whose GPUs have been in force. All that still run must be
        # up. Only in a cluster with an offering may a running machine not count yet.
        up, _ = site.measure()
        assert is_offered or operator.counting >= site.running.keys()
        assert up >= sum(
            len(site.running[name]) for name in operator.counting & site.running.keys()
        )
