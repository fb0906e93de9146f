"""The guide "Launch a platform", typed by each party on an aged chain behind a provider and TLS.

Only the GPUs and the passing of time are simulated. The short version ends when two reporters have
found each other. RACKSTREAM_LAUNCH=whole runs all of it, on a wheel installed without the lock.
"""

from __future__ import annotations

import os
import re
import shutil
import ssl
import time
from collections import Counter
from datetime import UTC, datetime

import httpx
import pytest

from rackstream.domain.signing.hashing import keccak256
from tests.e2e.installations import installed, wheel  # noqa: F401
from tests.support.operating.machine import HERE, Machine
from tests.support.operating.parties import Launch
from tests.support.ports import standing_ports

IS_WHOLE = os.environ.get("RACKSTREAM_LAUNCH") == "whole"
HOUR, DAY = 3_600, 86_400


class Rehearsal(Launch):
    def __init__(self, world):
        super().__init__(world)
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
        world = self.world
        world.pass_time(HOUR - (world.now() + 15) % HOUR)
        hour = world.now() // HOUR + 1
        world.until(
            lambda: self.view("MetricsOracle", "nextEpoch(uint32)", 1) >= hour, "report", 400, 2
        )

    def found(self):
        world, self.founder = self.world, self.party("founder")
        *setting_up, serve = self.next()
        world.rpc("evm_setAutomine", True)
        self.founder.follow(setting_up)
        world.rpc("evm_setAutomine", False)
        first = world.head() + 1
        self.age(7 * 43_200 if IS_WHOLE else 2_000)
        self.aged = range(first, world.head() + 1)
        world.rpc("evm_setIntervalMining", 500 if IS_WHOLE else 250)
        world.provider.lag = 2
        self.founder.follow([serve])
        assert self.get(self.url).is_success
        self.say("the founder serves")

    def report(self):
        block, count = self.next(), 4 if IS_WHOLE else 2
        self.reporters = [self.party(f"reporter-{number + 1}") for number in range(count)]
        for reporter in self.reporters:
            said = reporter.follow(block)
            assert f"admin is {self.founder.account}" in said
        (named,) = re.findall(r"`rackstream reporter set schedule ([^`]+)`", said)
        assert set(named.split()) == {reporter.account for reporter in self.reporters}
        self.words["REPORTERS"] = named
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
        issuer, founder = self.issuer, self.founder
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
        for party in (founder, issuer, founder):
            party.follow(self.next())
        block = self.next()
        for investor in (self.alice, self.bob):
            investor.follow(block)
        self.world.pass_time(2 * DAY)
        self.world.until(lambda: self.dollars(self.supplier) == 10_000, "advance", 400, 2)
        self.words["DATE"] = self.date(20)
        said = issuer.follow(self.next())
        self.words["CONSENT"] = re.findall(r"call (0x\w+): waits", said)[0]
        self.trustee.follow(self.next())
        self.say("the shares are sold, and the supplier has its advance")

    def operate(self):
        operator, trustee, world = self.operator, self.trustee, self.world
        said = operator.follow(self.next(), lambda: operator.edit(r"\$0\.[28]0", "$4000"))
        assert "cluster spec schedule 1 --gpus gpus.json" in said
        assert "cluster go-live 1 --certificate" in said
        self.words["https://gateway.example"] = operator.public_url
        shutil.copy(operator.folder / "gpus.json", trustee.folder)
        trustee.follow(self.next())
        self.move()
        operator.until(lambda: "have the list of GPUs" in operator.printed(), "hand-out", 300, 1)
        world.pass_time(2 * HOUR + 600 - world.now() % HOUR)
        trustee.follow(self.next())
        world.pass_time(HOUR + 60 - world.now() % HOUR)
        for _ in range(3):
            self.pass_hour()
        world.until(lambda: self.dollars(self.supplier) == 20_000, "acceptance", 300, 2)
        self.lender.follow(self.next())
        world.until(lambda: self.dollars(self.supplier) == 29_000, "the loan's payment", 300, 2)
        self.say("the GPUs have passed, and the supplier is paid")

    def earn(self):
        said = self.customer.follow(self.next())
        assert self.operator.public_url in said
        (key,) = re.findall(r"rk_[\w-]+", said)
        context, answers = ssl.create_default_context(cafile=self.authorities), Counter()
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
        assert "Everything" in said
        for investor in (self.alice, self.bob):
            assert self.view("TestUsd", "balanceOf(address)", int(investor.account, 16)) > 0, said
        self.say("the strangers have income, and the audit agrees")

    def keep_up(self):
        """Status, backup and a new key, for each kind of machine."""
        machines = {self.founder: "admissions", self.reporters[0]: "gas"}
        for party, key in (machines | ({self.operator: "keeper"} if IS_WHOLE else {})).items():
            party.run(f"rackstream key replace {key}")
            party.run("rackstream backup")
            party.until(lambda party=party: not party.problems(), "a good status", 300, 2)
        backup, password = (
            next(self.reporters[0].folder.glob("backups/*")),
            self.reporters[0].folder / "keys/backup.password",
        )
        said = self.reporters[1].run(
            f"rackstream restore {backup} --password-file {password}", (1, 2)
        )
        assert "another party" in said
        self.say("each machine is well, and has a backup")

    def print_costs(self):
        world, gas = self.world, Counter()
        for number in (*range(1, self.aged.start), *range(self.aged.stop, world.head())):
            for sent in world.rpc("eth_getBlockByNumber", hex(number), False)["transactions"]:
                receipt = world.rpc("eth_getTransactionReceipt", sent)
                gas[receipt["from"]] += int(receipt["gasUsed"], 16)
                gas["reverted"] += receipt["status"] == "0x0"
        for party in self.parties:
            keys = [party.address(file.stem) for file in party.folder.glob("keys/*.json")]
            services = sum(gas[key] for key in keys if key != party.account.lower())
            own = gas[party.account.lower()]
            print(
                f"{party.name:12}{party.commands:2} commands{own:13,} gas; services{services:11,}"
            )
        print(f"{gas['reverted']} transactions reverted")


@pytest.mark.timeout(0 if IS_WHOLE else 900)
def test_launch__by_the_guide__brings_the_parties_together(tmp_path, request):
    with Machine(tmp_path, forks=not IS_WHOLE, chain_type="l1") as world:
        if IS_WHOLE:
            environment = installed(tmp_path, request.getfixturevalue("wheel"), extras="[server]")
            world.python = str(environment.environment / "bin/python")
            world.environment["PYTHONPATH"] = str(HERE)
        rehearsal = Rehearsal(world)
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
            rehearsal.print_costs()
