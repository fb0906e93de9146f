"""An operator's drill: one machine under steady paid requests, through the faults of a year.

After each fault, `status` names it and the machine recovers. A lessee stays through a reboot and a
GPU's replacement. The short version has fast blocks, and replaces only the keys of gas account and
keeper. RACKSTREAM_DRILL=whole runs all of it.
"""

import itertools
import json
import os
import re
import shutil
import subprocess
import threading
import time
from collections import Counter
from contextlib import contextmanager, suppress

import psutil
import pytest

from rackstream.domain.payments.x402 import PAYMENT_RESPONSE_HEADER, PaymentResponse
from rackstream.domain.signing.hashing import keccak256
from rackstream.host.machine.keystores import ensure_key
from tests.support.operating import ordinary_user
from tests.support.operating.hosted import ACCESS_KEY
from tests.support.operating.logout import remove_ipc_of
from tests.support.operating.machine import APPLY, Machine
from tests.support.servers.inboxes import Webhook

IS_WHOLE = os.environ.get("RACKSTREAM_DRILL") == "whole"
SENDERS = ("reporter", "gateway", "keeper")
HOUR = 3_600
BLOCK_MS = 2_000 if IS_WHOLE else 250
COLLECTED = "0x" + keccak256(b"VouchersCollected(address,bytes32,uint256,uint256[])").hex()
POST_REPORT = (
    "0x" + keccak256(b"postReport((uint32,uint32,uint32,bytes32),uint256[],bytes)")[:4].hex()
)


class Customer(threading.Thread):
    """Buys twice a second, and adds up what it is charged."""

    def __init__(self, machine):
        super().__init__(daemon=True)
        self.machine, self.charged_usd6, self.statuses = machine, 0, Counter()
        self.turn, self.is_done = threading.Lock(), threading.Event()

    def run(self):
        while not self.is_done.wait(0.5):
            with self.turn:
                self.buy()

    def buy(self):
        answer = self.machine.buy()
        status = 0 if answer is None else answer.status_code
        self.statuses[status] += 1
        if status == 200:
            paid = PaymentResponse.from_header(answer.headers[PAYMENT_RESPONSE_HEADER])
            self.charged_usd6 += paid.amount
        return answer

    def is_served(self):
        before = self.statuses[200]
        self.machine.until(lambda: self.statuses[200] > before + 1, "sale")
        return True


class Rack:
    """The machine's GPUs behind a dcgm-exporter, and the lessee's login, which a hook grants."""

    def __init__(self, machine):
        listed = json.loads((machine.folder / "gpus.json").read_text())["gpus"]
        self.gpus = [gpu["uuid"] for gpu in listed]
        self.exporter = machine.enter_context(Webhook(self.metrics))
        self.login = machine.folder / "var/login"
        self.hook = f"sh -c 'if test $1 = open; then cat; fi > $0' {self.login}"

    def metrics(self):
        values = {"GPU_UTIL": 50, "POWER_USAGE": 200, "GPU_TEMP": 55, "FB_USED": 9, "FB_FREE": 9}
        return "".join(
            f'DCGM_FI_DEV_{name}{{gpu="{number}",UUID="{uuid}"}} {value}\n'
            for number, uuid in enumerate(self.gpus)
            for name, value in values.items()
        )

    def admitted_gpus(self):
        with suppress(FileNotFoundError, ValueError):
            return json.loads(self.login.read_text())["gpus"]
        return []


class Drill:
    def __init__(self, machine):
        self.machine, self.customer, self.bound_usd6 = machine, Customer(machine), 0
        self.started, self.has_user = time.monotonic(), False

    def say(self, text):
        print(f"{time.monotonic() - self.started:5.0f} s  {text}", flush=True)

    def set_up(self):
        machine = self.machine
        machine.rpc("evm_setIntervalMining", 100)
        machine.init("--input-price 500 --output-price 500")
        machine.edit(r"\[gateway\]", f"[gateway]\ncollectS = {5 if IS_WHOLE else 2}")
        self.archive = machine.folder / "archive"
        self.archive.mkdir()
        machine.edit(r"\[reporter\]", f'[reporter]\narchive = "{self.archive}"')
        self.rack = Rack(machine)
        access = f'hook = "{self.rack.hook}"\nconfirmations = 2\npollMs = {4 * BLOCK_MS}'
        machine.edit(r"\[gas\]", f"[access]\n{access}\n\n[gas]")
        if not IS_WHOLE:
            machine.edit(r"\[(gateway|reporter)\]", r"[\1]\nconfirmations = 4\npollMs = 500")
            machine.edit(r"\[web\]\nport = \d+", "")
        machine.rpc("evm_setAutomine", not IS_WHOLE)
        machine.run(APPLY)
        machine.rpc("evm_setAutomine", False)
        # Services measure the block time, which the fast set-up must not shorten.
        machine.pass_time(2 * machine.head())
        machine.rpc("evm_setIntervalMining", BLOCK_MS)
        machine.provider.per_second, machine.provider.lag = (10 if IS_WHOLE else 25), 2
        machine.provider.omits_events = True
        machine.start()
        self.customer.start()
        self.customer.is_served()
        machine.run("rackstream backup")
        self.recovers("the start, with a rate limit and a back end that lags")
        if not IS_WHOLE:
            machine.provider.per_second = 100

    def names(self, subject, words):
        def is_named():
            return words in self.machine.problems().get(subject, "")

        self.machine.until(is_named, f"{words!r} in status", pause=1)

    def recovers(self, fault):
        self.customer.is_served()
        self.machine.until(lambda: self.machine.is_ready(*SENDERS), "readiness")
        # Only the next hour's report can clear an hour of downtime.
        self.machine.until(
            lambda: self.machine.problems().keys() <= {"uptime"}, f"recovery from {fault}", 600, 1
        )
        self.say(f"recovered from {fault}")

    def collections(self):
        query = {"fromBlock": "0x0", "toBlock": "latest", "topics": [COLLECTED]}
        return [int(log["data"][:66], 16) for log in self.machine.rpc("eth_getLogs", query)]

    def uncollected_usd6(self):
        text = self.machine.get("gateway", "/metrics").text
        return float(re.findall(r"(?m)^rackstream_gateway_uncollected_usd6 (\S+)", text)[0])

    @contextmanager
    def settled(self):
        """No customer buys, and all charges are collected."""
        with self.customer.turn:
            self.machine.until(lambda: self.customer.buy().is_success, "sale")
            count = len(self.collections())
            self.machine.until(lambda: len(self.collections()) > count, "collection")
            self.machine.until(lambda: not self.uncollected_usd6(), "collection of all")
            yield

    def pass_hours(self, hours):
        """Until the last of them is closed."""
        self.machine.pass_time(hours * HOUR + 150 - self.machine.now() % HOUR)

    def reported(self, hours):
        """Let hours pass, and wait for all reports."""
        if hours:
            self.pass_hours(hours)
        self.machine.until(
            lambda: self.reported_until() == self.machine.now() // HOUR, "report", 900
        )

    def reported_until(self):
        data = "0x" + (keccak256(b"nextEpoch(uint32)")[:4] + (1).to_bytes(32)).hex()
        return int(self.machine.rpc("eth_call", {"to": self.oracle(), "data": data}, "latest"), 16)

    def oracle(self):
        record = json.loads((self.machine.folder / "deployments/84532.json").read_text())
        return record["contracts"]["MetricsOracle"]["address"]

    def reporter_logs(self):
        return "".join(log.read_text() for log in self.machine.root.glob("*/var/logs/reporter.log"))

    def signed(self):
        """The hours for which the reporter has signed a report, once for each report."""
        pattern = r'"epoch": (\d+), "root": "(\w+)".*"event": "agreed"'
        return Counter(int(epoch) for epoch, _ in set(re.findall(pattern, self.reporter_logs())))

    def archived(self, hour, *, times):
        """Wait until the reporter has archived an hour that often. Returns the hour's files."""
        line = f'"epoch": {hour}, "event": "archived"'
        self.machine.until(lambda: self.reporter_logs().count(line) >= times, "archived hour")
        files = self.archive.glob(f"samples/cluster=1/epoch={hour}/*")
        return {file.name: file.read_bytes() for file in files}

    def stored_batches(self):
        text = self.machine.get("reporter", "/metrics").text
        return sum(
            map(float, re.findall(r'rackstream_batches_total{outcome="stored"} (\S+)', text))
        )

    def measure_more(self):
        """Let minutes pass, until the reporter has a new batch."""
        before = self.stored_batches()

        def has_more():
            self.machine.pass_time(60)
            return self.stored_batches() > before

        self.machine.until(has_more, "new batch", pause=2 * BLOCK_MS / 500)

    # -- the faults -------------------------------------------------------------------------------

    def stuck_node(self):
        machine = self.machine
        machine.provider.stuck_at = machine.head()
        machine.pass_time(130)
        self.names("node", "is stuck")
        machine.until(lambda: machine.get("gateway", "/readyz").status_code == 503, "refusal")
        with self.customer.turn:
            machine.until(lambda: self.customer.buy().status_code == 503, "end of sales", 30)
        assert "is stuck" in machine.run("rackstream apply", (1,))
        machine.provider.stuck_at = 0
        self.recovers("a stuck node")

    @contextmanager
    def reorganisation(self):
        """It removes a collection that is not confirmed yet. The block runs while the gateway waits
        for its receipt, as if the node lagged."""
        machine = self.machine
        machine.rpc("evm_setIntervalMining", 0)
        count = len(self.collections())
        snapshots = []

        def mine():
            machine.rpc("evm_mine")
            if len(self.collections()) > count:
                return True
            snapshots.append(machine.rpc("evm_snapshot"))
            return False

        snapshots.append(machine.rpc("evm_snapshot"))
        machine.until(mine, "collection", pause=BLOCK_MS / 1_000)
        machine.rpc("hardhat_mine", hex(2), hex(0))
        asked = machine.provider.counts["eth_getBlockByNumber"]
        machine.until(lambda: machine.provider.counts["eth_getBlockByNumber"] > asked + 9, "polls")
        height = machine.head()
        machine.rpc("evm_revert", snapshots[-1])
        machine.rpc("evm_mine", machine.now() + 1)
        machine.rpc("evm_setIntervalMining", BLOCK_MS)
        machine.until(lambda: machine.head() > height + machine.provider.lag, "longer chain")
        yield
        machine.until(lambda: len(self.collections()) > count + 1, "collection")
        self.recovers("a reorganisation")

    @contextmanager
    def flaky_node(self):
        """The node answers HTTP 502 to every twentieth read and every second transaction, although
        it has carried them out."""
        provider = self.machine.provider
        reads = itertools.cycle([True] + 19 * [False])
        sends = itertools.cycle([True, False])
        provider.loses = lambda method: next(sends if "send" in method else reads)
        yield
        self.recovers("a flaky node, which still fails")
        provider.loses = lambda method: False
        assert provider.counts[502]

    def logout(self):
        """The machine's user logs out, and systemd removes the database's shared memory."""
        data = self.machine.folder / "var/postgres"
        pid = int((data / "postmaster.pid").read_text().split()[0])
        answers = self.customer.statuses.copy()
        assert remove_ipc_of(psutil.Process(pid), data)
        # A backup needs new connections.
        self.machine.run("rackstream backup")
        self.customer.is_served()
        assert (self.customer.statuses - answers).keys() == {200}
        assert psutil.pid_exists(pid)
        self.recovers("a logout")

    def no_gas(self):
        machine = self.machine
        gas = self.machine.address("gas")
        held = machine.balance(gas)
        for name in (*SENDERS, "gas"):
            machine.rpc("hardhat_setBalance", machine.address(name), hex(10**9))
        self.names("gateway", "cannot pay for transactions")
        self.names("gas", "ETH")
        machine.until(lambda: "cannot pay for transactions" in machine.printed(), "word of serve")
        machine.model_server.stop()
        if IS_WHOLE:
            self.names("models", "is down")
        machine.rpc("hardhat_setBalance", gas, hex(held))
        machine.until(
            lambda: all(machine.balance(machine.address(sender)) > 10**9 for sender in SENDERS),
            "refill",
        )
        machine.model_server.start()
        self.recovers("no gas, while the model server was down")

    def full_disk(self, disk):
        if disk is None:
            self.say("no full disk: this user cannot mount a small file system")
            return
        with suppress(OSError), (disk / "filler").open("wb", buffering=0) as filler:
            while True:
                filler.write(bytes(2**20))
        self.names("disk", "MB free")
        assert "disk" in self.machine.get("gateway", "/readyz").json()["failures"]
        if IS_WHOLE:
            # PostgreSQL still has room in the pages that it has begun.
            refused = self.customer.statuses[503]
            self.machine.until(lambda: self.customer.statuses[503] > refused, "refusal")
        (disk / "filler").unlink()
        self.recovers("a full disk")

    def agent_starts(self):
        return (self.machine.folder / "var/logs/agent.log").read_text().count('"agent started"')

    def replace(self, name):
        machine = self.machine
        file = {"api": "session"}.get(name, name)
        old = machine.address(file)
        key = (machine.folder / "keys/api-key").read_text().strip()
        agent_starts = self.agent_starts()
        if name in ("api", "owner"):
            with self.settled():
                said = machine.run(f"rackstream key replace {name}")
        else:
            said = machine.run(f"rackstream key replace {name}")
        assert "ustomers" in said[: said.index("Sign?")]
        self.customer.is_served()
        assert self.agent_starts() == agent_starts > 0
        if name in ("api", "owner", "gateway"):
            machine.until(lambda: machine.buy(key).status_code == 401, "refusal of the old key")
        if name in ("agent", "reporter", "owner"):
            assert "still differs" in said
            self.reported(3 if name == "agent" else 25)
        machine.until(lambda: machine.address(file) != old, f"new key of the {name}")
        if name == "owner":
            machine.until(lambda: not list(machine.folder.glob("keys/*-next.json")), "new reporter")
        if name in ("agent", "reporter", "owner"):
            machine.until(lambda: machine.is_ready(*SENDERS), "readiness")
            self.reported(1)
        self.names("backup", "lacks a newer key")
        machine.run("rackstream backup")
        self.recovers(f"the replacement of the key {name}")

    def advice(self, subject):
        """The command that `status` advises for a problem."""
        remedy = self.machine.until(lambda: self.machine.remedies().get(subject), subject, pause=1)
        return re.findall(r"`(rackstream [^`]+)`", remedy)[-1]

    def lease(self):
        """A lessee rents one GPU for three days, and gets it with the next hour."""
        machine = self.machine
        lessee = ensure_key(machine.root / "lessee", "key")
        machine.rpc("hardhat_setBalance", lessee, hex(10**18))
        machine.run(f"rackstream dev mint --to {lessee} --dollars 1000")
        offer = "rackstream lease offer 1 --gpus 1 --price 2.20 --hours 99 --yes --json"
        offer_id = json.loads(machine.run(offer))["offerId"]
        account = machine.root / "lessee/key.json"
        machine.run(f"rackstream lease rent {offer_id} --gpus 1 --hours 72 --account {account}")
        # One approval and one rent: no transaction was sent twice.
        assert int(machine.rpc("eth_getTransactionCount", lessee, "pending"), 16) == 2
        gpu = self.rack.gpus[0]
        machine.run(f"rackstream lease assign 1 --uuids {gpu} --host rack:22 --manifest gpus.json")
        self.pass_hours(1)
        machine.until(lambda: self.rack.admitted_gpus() == [gpu], "lessee's login")

    def reboot_with_a_new_gpu(self):
        """The power fails, and the leased GPU is replaced meanwhile. Afterwards the agent reads the
        exporter, and `serve` runs as an ordinary user."""
        machine, rack = self.machine, self.rack
        old = rack.gpus[0]
        machine.power_off()
        rack.login.unlink()
        rack.gpus[0] = "GPU-new"
        machine.edit('"self-made"', f'"dcgm"\ndcgmUrl = "{rack.exporter.http_url}"')
        self.has_user = machine.give_to_user()

        assert self.advice("access") == "rackstream serve"
        machine.start()
        machine.until(lambda: rack.admitted_gpus() == [old], "lessee's login after the reboot")
        machine.until(lambda: machine.is_ready(*SENDERS, "agent"), "readiness")
        machine.until(self.samples_a_new_gpu, "sample of the new GPU", pause=1)

        said = machine.run(self.advice("gpus").replace("OLD", old))
        assert "lacks 1 GPU of lease 1" in said
        machine.stop()
        machine.start()
        self.pass_hours(1)
        machine.until(lambda: machine.is_ready("reporter"), "readiness")
        machine.run(self.advice("leases"))
        self.reported(1)
        machine.until(lambda: rack.admitted_gpus() == ["GPU-new"], "lessee's login to the new GPU")
        self.recovers("a reboot, and the replacement of a leased GPU")

    def samples_a_new_gpu(self):
        """The agent learns of a new GPU from its samples, which it takes once a minute."""
        self.machine.pass_time(60)
        return self.machine.get("agent", "/readyz").json()["unregistered"]

    def backup_by_root(self):
        machine = self.machine
        if not self.has_user:
            self.say("no backup by root: that needs root, and Python for an ordinary user")
            return
        answers = self.customer.statuses.copy()
        machine.run("rackstream backup")
        self.customer.is_served()
        assert (self.customer.statuses - answers).keys() == {200}
        assert ordinary_user.not_the_users(machine.folder) == []
        self.recovers("a backup by root")

    def restore(self):
        """The backup has a part of an hour, which is then completed and archived. A later hour ends
        while the machine is down, or, in the short version, is signed, and its report is mined only
        after the restore."""
        machine = self.machine
        backup = self.machine.root / "old.tar"
        assert all(self.collections()), "a collection was sent twice"
        self.measure_more()
        machine.run(f"rackstream backup {backup}")
        count = len(self.collections())
        first_hour = machine.now() // HOUR
        self.measure_more()
        self.reported(1)
        self.reported(2)
        files = self.archived(first_hour, times=1)
        assert files
        machine.until(lambda: len(self.collections()) > count + 1, "collection")
        batches = machine.get("gateway", "/v1/batches").text
        password = shutil.copy(machine.folder / "keys/backup.password", machine.root)
        secrets = [file.read_bytes().strip() for file in machine.folder.glob("keys/*.password")]
        assert not [
            secret for secret in (*secrets, ACCESS_KEY.encode()) if secret in backup.read_bytes()
        ]
        if IS_WHOLE:
            machine.stop()
            machine.pass_time(HOUR)
            lost, machine.folder = machine.folder, machine.root / "new"
            machine.folder.mkdir()
            with self.customer.turn:
                said = machine.run(f"rackstream restore {backup} --password-file {password}")
            assert (machine.folder / "rackstream.toml").read_text() == (
                lost / "rackstream.toml"
            ).read_text()
            machine.run(APPLY)
            machine.start()
        else:
            machine.provider.withholds = POST_REPORT
            self.pass_hours(1)
            machine.until(lambda: machine.provider.withheld, "report")
            # No other transaction may take its nonce.
            machine.provider.withholds = self.oracle()
            said = machine.run(f"rackstream restore {backup}")
        self.bound_usd6 += round(float(re.findall(r"At most \$([\d.]+)", said)[0]) * 10**6)
        self.customer.is_served()
        log = machine.folder / "var/logs/reporter.log"
        machine.until(lambda: "database is older" in log.read_text(), "word of the reporter")
        if not IS_WHOLE:
            machine.until(lambda: machine.is_ready("reporter"), "readiness")
            self.customer.is_served()
            machine.provider.withholds = None
            machine.rpc("eth_sendRawTransaction", machine.provider.withheld[0])
            self.reported(0)
        self.reported(1)
        signed = self.signed()
        assert [signed[first_hour + hour] for hour in range(5)] == [1] * 5
        assert self.archived(first_hour, times=2) == files
        machine.run("rackstream backup")
        self.recovers("a restore")
        with self.settled():
            ids = [
                re.findall(r'"id":"([\w-]+)","kind".*?"root":"(\w+)"', text)
                for text in (batches, machine.get("gateway", "/v1/batches").text)
            ]
            roots = dict(ids[0])
            assert roots
            assert all(roots.get(batch, root) == root for batch, root in ids[1])
            self.reckon()

    def reckon(self):
        machine = self.machine
        collections = self.collections()
        lost = self.customer.charged_usd6 - sum(collections)
        self.say(f"charged {self.customer.charged_usd6}, lost {lost}, bound {self.bound_usd6}")
        self.say(f"{len(collections)} collections; answers {dict(self.customer.statuses)}")
        assert 0 <= lost <= self.bound_usd6
        # The backup may have a batch, and lack its transaction.
        assert collections.count(0) <= 1, "collections were sent twice"
        assert not self.customer.statuses[402], "the customer was blamed"
        sources = f"--reporter {machine.url('reporter')} --gateway {machine.url('gateway')}"
        findings = json.loads(machine.run(f"rackstream audit {sources} --json"))["findings"]
        agreeing = str(
            [finding["subject"] for finding in findings if finding["outcome"] == "agrees"]
        )
        assert "signatures and root" in agreeing, "no report was recomputed"
        assert re.search(r"root of [\d,]+ receipts", agreeing), "no receipt was checked"
        logs = [machine.printed(), *(log.read_text() for log in machine.root.glob("*/var/logs/*"))]
        assert not [log for log in logs if ACCESS_KEY in log or "loop crashed" in log]


@contextmanager
def small_disk(folder):
    """A file system of its own at `folder`; None without the right to mount one."""
    folder.mkdir(mode=0o700)
    mounting = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m,mode=700", "drill", folder])
    try:
        yield None if mounting.returncode else folder
    finally:
        if not mounting.returncode:
            with suppress(FileNotFoundError):
                shutil.copytree(folder / "logs", folder.with_name("logs"))
            subprocess.run(["umount", "--lazy", folder], check=True)


@pytest.mark.timeout(7_200 if IS_WHOLE else 600)
def test_machine__faults_under_paid_requests__names_each_and_recovers(tmp_path):
    """Each step of the drill makes its own checks. `replace` replaces the named key."""
    machine = Machine(tmp_path, forks=True)
    with small_disk(machine.folder / "var") as disk, machine:
        drill = Drill(machine)
        machine.callback(drill.customer.is_done.set)
        drill.set_up()
        drill.reported(hours=2)
        for name in ("agent", "reporter", "owner", "gateway", "keeper", "api") if IS_WHOLE else ():
            drill.replace(name)
        drill.stuck_node()
        with drill.reorganisation():
            drill.replace("gas")
        if not IS_WHOLE:
            drill.replace("keeper")
        drill.no_gas()
        drill.full_disk(disk)
        with drill.flaky_node():
            drill.lease()
        drill.reboot_with_a_new_gpu()
        drill.logout()
        drill.backup_by_root()
        drill.restore()


def test_upgrade__running_machine_of_15b924b__keeps_its_keys_and_charges(tmp_path):
    with Machine(tmp_path) as machine:
        # The old release, which has no `backup` command, is set up and makes a sale.
        machine.install("15b924b5")
        assert "No such command" in machine.run("rackstream backup", (2,))
        machine.rpc("evm_setIntervalMining", 100)
        machine.init()
        machine.run(APPLY)
        machine.start()
        drill = Drill(machine)
        machine.until(lambda: (answer := drill.customer.buy()) and answer.is_success, "sale")

        # After the upgrade, the same customer buys again, and all its charges are collected.
        machine.rpc("evm_setIntervalMining", 500)
        machine.rpc("hardhat_setBalance", machine.address("owner"), hex(10**18))
        machine.upgrade()
        machine.until(lambda: machine.is_ready(*SENDERS, "agent", "web"), "readiness")
        machine.until(lambda: not machine.problems(), "status without a problem", pause=5)
        with drill.settled():
            assert sum(drill.collections()) == drill.customer.charged_usd6


# Only `make verify KIND=chaos` collects it.
test_upgrade__running_machine_of_15b924b__keeps_its_keys_and_charges.__test__ = IS_WHOLE
