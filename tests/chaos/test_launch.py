"""The guide "Launch a platform", typed by each party on an aged chain behind a provider and TLS.

Only the GPUs and the passing of time are simulated. The short version ends when two reporters have
found each other. RACKSTREAM_LAUNCH=whole runs all of it, on a wheel installed without the lock.
"""

import json
import os
import re
import shutil
import ssl
import time
from collections import Counter
from datetime import UTC, datetime

import httpx
import pytest

from rackstream.chain.abi import contract_abi, raw_abis
from rackstream.domain.signing.hashing import keccak256
from tests.e2e.installations import installed, wheel  # noqa: F401
from tests.support.operating.machine import HERE, Machine
from tests.support.operating.parties import Launch
from tests.support.servers.inboxes import Webhook
from tests.support.servers.ports import standing_ports

IS_WHOLE = os.environ.get("RACKSTREAM_LAUNCH") == "whole"
HOUR, DAY = 3_600, 86_400


class Rehearsal(Launch):
    def __init__(self, machine):
        super().__init__(machine)
        self.started, self.aged = time.monotonic(), range(0)

    def say(self, text):
        print(f"{time.monotonic() - self.started:5.0f} s  {text}", flush=True)

    def next(self):
        return self.blocks.popleft()

    def get(self, url):
        return httpx.get(
            url, verify=ssl.create_default_context(cafile=self.authorities), timeout=60
        )

    def date(self, days):
        return f"{datetime.fromtimestamp(self.world.now() + days * DAY, UTC):%Y-%m-%d}"

    def view(self, contract, function, argument):
        """A number from a function of one word."""
        record = self.get(f"{self.url}/platform.json").json()
        to = record["contracts"][contract]["address"]
        data = "0x" + (keccak256(function.encode())[:4] + argument.to_bytes(32)).hex()
        return int(self.world.rpc("eth_call", {"to": to, "data": data}, "latest"), 16)

    def dollars(self, party):
        return self.view("TestUsd", "balanceOf(address)", int(party.account, 16)) // 10**6

    def pass_hour(self):
        """Agents get the last seconds of the hour in real time, to send what they have skipped."""
        machine = self.world
        machine.pass_time(HOUR - (machine.now() + 15) % HOUR)
        hour = machine.now() // HOUR + 1
        machine.until(
            lambda: self.view("MetricsOracle", "nextEpoch(uint32)", 1) >= hour, "report", 400, 2
        )

    def found(self):
        machine, self.founder = self.world, self.party("founder")
        *setting_up, serve = self.next()
        machine.rpc("evm_setAutomine", True)
        self.founder.follow(setting_up)
        machine.rpc("evm_setAutomine", False)
        first = machine.head() + 1
        machine.age(7 * 43_200 if IS_WHOLE else 2_000)
        self.aged = range(first, machine.head() + 1)
        machine.rpc("evm_setIntervalMining", 500 if IS_WHOLE else 250)
        machine.provider.lag = 2
        self.founder.follow([serve])
        assert self.get(self.url).is_success
        self.say("the founder serves")

    def report(self):
        block = self.next()
        count = 4 if IS_WHOLE else 2
        self.reporters = [self.party(f"reporter-{number + 1}") for number in range(count)]
        for reporter in self.reporters:
            said = reporter.follow(block)
            assert f"admin is {self.founder.account}" in said
        (named,) = re.findall(r"`rackstream reporter set schedule ([^`]+)`", said)
        assert set(named.split()) == {reporter.account for reporter in self.reporters}
        asked = self.founder.hears("Choose the reporters", self.reporters[-1].account)
        (self.words["REPORTERS"],) = re.findall(r"reporter set schedule (.*)", asked)
        self.founder.follow(self.next())
        self.find_each_other()
        first = self.reporters[0].public_url
        assert [self.get(first + path).status_code for path in ("/v1/clusters", "/metrics")] == [
            200,
            404,
        ]
        self.say(f"{count} reporters have found each other")

    def find_each_other(self):
        """Each reporter stores the URLs that it has verified."""
        for reporter in self.reporters:
            others = [other.public_url for other in self.reporters if other is not reporter]

            def knows(reporter=reporter, others=others):
                stored = "".join(
                    file.read_text() for file in reporter.root.glob("rackstream/services/*.json")
                )
                return all(f'"{url}"' in stored for url in others)

            reporter.until(knows, "the peers' URLs", 240, 1)

    def move(self):
        mover = self.reporters[-1]
        mover.stop()
        mover.caddy.stop()
        mover.public_url = f"https://127.0.0.1:{standing_ports(1)[0]}"
        mover.edit(r'publicUrl = ".*"', f'publicUrl = "{mover.public_url}"')
        (mover.root / "serve.log").unlink()
        mover.follow(["rackstream serve --caddyfile > Caddyfile", "rackstream serve"])
        mover.commands -= 2
        self.find_each_other()
        self.say("a reporter has moved, and the others have followed")

    def join(self):
        names = "issuer", "trustee", "supplier", "operator", "alice", "bob", "lender", "customer"
        block = self.next()
        for name in names:
            setattr(self, name, party := self.party(name))
            # The operator's `init` makes its profile, and the supplier only receives.
            party.follow(block[:1] if name in ("operator", "supplier") else block)
            self.words[name.upper()] = party.account
        self.say("everybody has joined")

    def offer(self):
        issuer = self.issuer
        founder = self.founder
        issuer.follow(self.next())
        terms = {
            "authorisedShares": 200, "softCap": 200, "hardCap": 200,
            "pricePaid": '"$29,000"', "reserveTarget": '"$5,000"', "maxPrincipal": '"$9,000"',
            "closesAt": f'"{self.date(2)}"', "deliverBy": f'"{self.date(30)}"',
            "acceptanceTest": '"1 hour"', "contractedRate": '"$0.02/GPU-hour"',
            "payee": f'"{self.supplier.account}"', "operator": f'"{self.operator.account}"',
            "transferAgent": f'"{founder.account}"',
        }  # fmt: skip
        text = (issuer.folder / "cluster.toml").read_text()
        for key, value in terms.items():
            text = re.sub(rf"(?m)^{key} = .*", f"{key} = {value}", text)
        for party in (issuer, founder):
            (party.folder / "cluster.toml").write_text(text)
            (party.folder / "prospectus.pdf").write_text("A rehearsal")
        founder.follow(self.next())
        issuer.hears("Cluster 1: Finalize the offering")
        issuer.follow(self.next())
        founder.hears("Cluster 1: Open the offering")
        assert "Open the offering" in founder.run("rackstream status", (0, 1))
        founder.follow(self.next())
        block = self.next()
        for investor in (self.alice, self.bob):
            investor.follow(block)
        self.world.pass_time(2 * DAY)
        self.world.until(lambda: self.dollars(self.supplier) == 10_000, "advance", 400, 2)
        self.words["DATE"] = self.date(20)
        issuer.follow(self.next())
        asked = self.trustee.hears("Cluster 1: Your consent is asked")
        (self.words["CONSENT"],) = re.findall(r"consent approve 1 (0x\w+)", asked)
        approve, execute = self.next()
        self.trustee.follow([approve])
        self.trustee.hears("Cluster 1: Execute a change")
        self.trustee.follow([execute])
        self.supplier.run(
            f"rackstream profile add main --rpc-url {self.world.provider.url} --platform {self.url}"
        )
        self.supplier.hears("Cluster 1: Delivery is due")
        self.say("the shares are sold, and the supplier has its advance")

    def operate(self):
        operator = self.operator
        trustee = self.trustee
        machine = self.world
        said = operator.follow(self.next(), lambda: operator.edit(r"\$0\.[28]0", "$4000"))
        assert "cluster spec schedule 1 --gpus gpus.json" in said
        assert "cluster go-live 1 --certificate" in said
        self.words["https://gateway.example"] = operator.public_url
        shutil.copy(operator.folder / "gpus.json", trustee.folder)
        trustee.hears("Cluster 1: Register the GPUs")
        trustee.follow(self.next())
        self.move()
        operator.until(lambda: "have the list of GPUs" in operator.printed(), "hand-out", 300, 1)
        machine.pass_time(2 * HOUR + 600 - machine.now() % HOUR)
        trustee.hears("Cluster 1: Go live")
        trustee.follow(self.next())
        machine.pass_time(HOUR + 60 - machine.now() % HOUR)
        self.first_hour = machine.now() // HOUR
        for _ in range(3):
            self.pass_hour()
        machine.until(lambda: self.dollars(self.supplier) == 20_000, "acceptance", 300, 2)
        self.lender.follow(self.next())
        machine.until(lambda: self.dollars(self.supplier) == 29_000, "the loan's payment", 300, 2)
        self.say("the GPUs have passed, and the supplier is paid")

    def earn(self):
        machines = self.founder, self.operator, *self.reporters
        for party in machines:
            party.new_problems()
        said = self.customer.follow(self.next())
        assert self.operator.public_url in said
        (key,) = re.findall(r"rk_[\w-]+", said)
        context = ssl.create_default_context(cafile=self.authorities)
        answers = Counter()
        request = {"model": "rackstream-ngram", "prompt": "A rack of GPUs " * 10, "max_tokens": 50}
        with httpx.Client(verify=context, headers={"Authorization": f"Bearer {key}"}) as http:

            def buy():
                url = f"{self.operator.public_url}/v1/completions"
                answers[http.post(url, json=request, timeout=60).status_code] += 1
                return answers[200] >= 60

            self.operator.until(buy, "60 answers", 400, 0.3)
        for _ in range(2):
            self.pass_hour()
        block = self.next()
        said = self.alice.follow(block) + self.bob.follow(block[:1])
        self.false_alarms = [problem for party in machines for problem in party.new_problems()]
        self.count_audited(answers[200])
        assert self.get(f"{self.url}/ask").status_code == 200
        for investor in (self.alice, self.bob):
            assert self.view("TestUsd", "balanceOf(address)", int(investor.account, 16)) > 0, said
        self.say("the strangers have income, and the audit agrees")

    def count_audited(self, answers):
        """An audit also succeeds if it can check nothing, so count what agrees."""
        audit = self.alice.read(f"audit --gateway {self.operator.public_url}")
        agreeing = [
            finding["subject"] for finding in audit["findings"] if finding["outcome"] == "agrees"
        ]
        reports = [
            finding["outcome"] for finding in audit["findings"] if finding["section"] == "reports"
        ]
        assert set(reports) == {"agrees"}
        assert sum(subject.startswith("report of") for subject in agreeing) == 5
        assert sum(map(int, re.findall(r"root of (\d+) receipts", str(agreeing)))) == answers

    def keep_up(self):
        """Status, backup and a new key, for each kind of machine."""
        machines = {self.founder: "admissions", self.reporters[0]: "gas"}
        for party, key in (machines | ({self.operator: "keeper"} if IS_WHOLE else {})).items():
            party.run(f"rackstream key replace {key}")
            party.run("rackstream backup")
            party.until(lambda party=party: not party.problems(), "a good status", 300, 2)
        self.founder.until(lambda: self.founder.inbox.visits, "a heartbeat", 300)
        backup = next(self.reporters[0].folder.glob("backups/*"))
        password = self.reporters[0].folder / "keys/backup.password"
        said = self.reporters[1].run(
            f"rackstream restore {backup} --password-file {password}", (1, 2)
        )
        assert "another party" in said
        self.say("each machine is well, and has a backup")

    def pass_healthy_day(self):
        """Every hour is measured and reported, and neither a machine nor a holder gets an alarm."""
        parties = self.founder, self.operator, *self.reporters, self.alice
        for reporter in self.reporters[1:]:
            reporter.run("rackstream backup")
        for party in parties:
            party.new_problems()
        for hour in range(1, 25):
            self.pass_hour()
            if hour % 8 == 0:
                self.alice.watch_once()
        alarms = [problem for party in parties for problem in party.new_problems()]
        self.false_alarms += alarms
        self.say(f"a healthy day has passed, with these alarms: {alarms}")

    def lose_proxy(self):
        self.reporters[0].caddy.stop()
        assert "does not answer" in self.reporters[0].problems()["public"]
        assert "✗ public" in self.reporters[0].run("rackstream oracle check", (1,))

    def measure_by_exporter(self):
        """Synthetic GPUs cannot fail. Returns the list of GPUs that a simulated exporter shows."""
        operator = self.operator
        manifest = json.loads((operator.folder / "gpus.json").read_text())
        uuids = [gpu["uuid"] for gpu in manifest["gpus"]]

        def metrics():
            return "".join(
                f'DCGM_FI_DEV_{name}{{UUID="{uuid}"}} {value}\n'
                for name, value in (("GPU_UTIL", 50), ("POWER_USAGE", 300))
                for uuid in uuids
            )

        exporter = self.world.enter_context(Webhook(metrics))
        operator.stop()
        operator.edit('source = "self-made"', f'source = "dcgm"\ndcgmUrl = "{exporter.http_url}"')
        operator.start()
        operator.until(lambda: not operator.problems(), "a good status", 300, 2)
        return uuids

    def break_down(self):
        """GPUs, a model server and a TLS proxy stop, and are mended."""
        working = self.measure_by_exporter()
        operator = self.operator
        reporter = self.reporters[0]

        def all_hear(prefix):
            for party, subject in ((reporter, "public"), (operator, "models"), (operator, "gpus")):
                party.hears(f"{prefix}Problem: {subject}")
                self.say(f"{prefix}{subject}: heard after {time.monotonic() - changed_at:.0f} s")
            assert time.monotonic() - changed_at < 300

        operator.new_problems()
        reporter.new_problems()
        changed_at = time.monotonic()
        dead = [working.pop() for _ in range(16)]
        self.world.model_server.stop()
        self.lose_proxy()
        all_hear("")
        assert operator.problems().keys() >= {"gpus", "models"}
        changed_at = time.monotonic()
        working += dead
        self.world.model_server.start()
        reporter.start_caddy()
        all_hear("Resolved: ")
        working.clear()
        self.pass_hour()
        self.alice.hears("Cluster 1: GPUs are down")
        assert "uptime" in operator.problems()
        self.say("a holder has heard of the dead GPUs")

    def dispute(self):
        epoch = self.world.now() // HOUR - 1
        self.customer.run(f"rackstream dispute open 1 --epoch {epoch} --statement Wrong")
        asked = self.founder.hears("Cluster 1: Rule on a dispute")
        self.founder.run(re.findall(r"rackstream dispute rule .*", asked)[0] + " --stand")
        month = f"{datetime.fromtimestamp(self.first_hour * HOUR, UTC):%Y-%m}"
        bill = self.bob.read(f"reporter statement --month {month} --rate 0.50")
        assert bill["finalHours"] > 0
        assert [fee["hours"] for fee in bill["fees"]] == [bill["finalHours"]] * len(self.reporters)
        self.say("the arbiter has ruled, and the reporters can bill")

    def print_costs(self):
        machine = self.world
        gas = Counter()
        reverted = Counter()
        functions = {
            f"0x{function.selector.hex()}": name
            for contract in raw_abis()
            for name, function in contract_abi(contract).functions.items()
        }
        for number in (*range(1, self.aged.start), *range(self.aged.stop, machine.head())):
            for sent in machine.rpc("eth_getBlockByNumber", hex(number), False)["transactions"]:
                receipt = machine.rpc("eth_getTransactionReceipt", sent)
                gas[receipt["from"]] += int(receipt["gasUsed"], 16)
                if receipt["status"] == "0x0":
                    data = machine.rpc("eth_getTransactionByHash", sent)["input"]
                    reverted[functions.get(data[:10], data[:10])] += 1
        for party in self.parties:
            keys = [party.address(file.stem) for file in party.folder.glob("keys/*.json")]
            services = sum(gas[key] for key in keys if key != party.account.lower())
            own = gas[party.account.lower()]
            print(
                f"{party.name:12}{party.commands:2} commands{own:13,} gas; services{services:11,}"
            )
        print(f"{reverted.total()} transactions reverted: {dict(reverted)}")
        assert reverted["postReport"] == 0


@pytest.mark.timeout(0 if IS_WHOLE else 900)
def test_launch__by_the_guide__brings_the_parties_together(tmp_path, request):
    with Machine(tmp_path, forks=not IS_WHOLE, chain_type="l1") as machine:
        if IS_WHOLE:
            environment = installed(tmp_path, request.getfixturevalue("wheel"), extras="[server]")
            machine.python = str(environment.environment / "bin/python")
            machine.environment["PYTHONPATH"] = str(HERE)
        rehearsal = Rehearsal(machine)
        rehearsal.found()
        rehearsal.report()
        assert [party.commands for party in rehearsal.parties[:2]] == [5, 4]
        if IS_WHOLE:
            rehearsal.join()
            rehearsal.offer()
            rehearsal.operate()
            rehearsal.earn()
            assert not rehearsal.blocks
            assert rehearsal.operator.commands == 5
        rehearsal.keep_up()
        if IS_WHOLE:
            rehearsal.pass_healthy_day()
            rehearsal.break_down()
            rehearsal.dispute()
            rehearsal.print_costs()
            assert rehearsal.false_alarms == []
        else:
            rehearsal.lose_proxy()
