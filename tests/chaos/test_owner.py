"""The guide "Finance GPUs that you already run", typed by each party on an imitated public chain.

Only the GPUs, their monitoring and the passing of time are simulated.
"""

import re
import shutil
import uuid
from collections import deque
from datetime import UTC, datetime
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import pytest

from rackstream.chain.abi import contract_abi
from tests.chaos.test_launch import DAY, HOUR, Rehearsal
from tests.support.operating.machine import HERE, Machine

GUIDE = HERE.parents[2] / "docs/guides/owner.md"
USD = 10**6
GPUS = [f"GPU-{uuid.UUID(int=number)}" for number in range(8)]
PROMETHEUS = "--prometheus http://127.0.0.1:9090"


class QuietFiles(SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


class Financing(Rehearsal):
    def start_platform(self):
        """The first blocks of the guide "Launch a platform", with one reporter."""
        self.found()
        reporter = self.party("reporter")
        reporter.follow(self.next())
        self.words["REPORTERS"] = reporter.account
        self.founder.follow(self.next())
        self.founder.run("rackstream dev mint --dollars 1 --to " + self.founder.account)
        joining = self.next()
        for name in ("trustee", "lender", "buyer"):
            setattr(self, name, party := self.party(name))
            party.follow(joining)
        for party in (self.lender, self.buyer):
            party.run("rackstream investor apply")
            self.founder.run(f"rackstream dev mint --dollars 90000 --to {party.account}")
        self.words |= {"TRUSTEE": self.trustee.account, "DATE": self.date(20)}
        blocks = re.findall(r"```sh\n(.*?)```", GUIDE.read_text().replace("\\\n", ""), re.DOTALL)
        self.blocks = deque(block.splitlines() for block in blocks)

    def backtest(self):
        owner = self.owner = self.party("owner")
        first = self.world.now() // DAY * DAY - DAY
        times = [datetime.fromtimestamp(first + second, UTC) for second in range(0, DAY, 30)]
        rows = (f"{time:%F %T},{gpu},{90 * (time.hour > 6)}\n" for time in times for gpu in GPUS)
        self.trace = owner.folder / "gpus.csv"
        self.trace.write_text("timestamp,uuid,utilisation\n" + "".join(rows))
        self.words[PROMETHEUS] = f"--trace {self.trace}"
        owner.follow(self.next())

    def take_shares(self):
        owner = self.owner
        metrics = (
            f'DCGM_FI_DEV_{name}{{gpu="{number}",UUID="{gpu}"}} 90\n'
            for number, gpu in enumerate(GPUS)
            for name in ("GPU_UTIL", "POWER_USAGE")
        )
        (owner.root / "metrics").write_text("".join(metrics))
        init, apply_for_admission, apply = self.next()
        handler = partial(QuietFiles, directory=str(owner.root))
        with ThreadingHTTPServer(("127.0.0.1", 0), handler) as exporter:
            Thread(target=exporter.serve_forever, daemon=True).start()
            self.words[PROMETHEUS] = f"--dcgm-url http://127.0.0.1:{exporter.server_port}/metrics"
            owner.follow([init], self._replay_trace)
            exporter.shutdown()
        owner.commands = 1
        owner.follow([apply_for_admission])
        said = owner.run(apply, (1,))
        assert "rackstream offering create --file registration.json" in said
        assert "your wallet cannot vote" in said
        shutil.copy(owner.folder / "registration.json", self.founder.folder)
        self.founder.follow(self.next())
        assert "The registrar opens the offering" in owner.follow(self.next())
        assert "The owner has subscribed to all shares" in self.founder.follow(self.next())
        self.world.pass_time(DAY)
        owner.follow(self.next(), self._replay_trace)

    def _replay_trace(self):
        """Unlike an exporter, a recording also has samples for the time that the test skips."""
        anchor_ms = (self.world.now() + DAY) // HOUR * HOUR * 1_000
        replay = f'source = "trace"\ntrace = "{self.trace}"\nloop = true\nanchorMs = {anchor_ms}'
        self.owner.edit(r'source = "dcgm"', replay)

    def go_live(self):
        machine = self.world
        self.trustee.hears("Cluster 1: Go live")
        self.trustee.follow(self.next())
        machine.pass_time(HOUR + 60 - machine.now() % HOUR)
        for _ in range(2):
            self.pass_hour()
        machine.until(lambda: self.events("Offering", "HardwareAccepted"), "acceptance", 300, 2)

    def borrow_and_sell(self):
        said = self.owner.follow(self.next())
        assert "The issuer’s forecast, which nobody has checked" in said
        (self.words["CONSENT"],) = re.findall(r"call (0x\w+):", said)
        self.trustee.follow(self.next())
        lending = self.lender.follow(self.next())
        self.owner.follow(self.next())
        return lending, self.buyer.follow(self.next())

    def earn(self):
        """A customer pays, and the income streams to its end."""
        self.pass_hour()
        self.buyer.run("rackstream income pay 1 --dollars 2000")
        self.buyer.run("rackstream income distribute 1")
        self.world.pass_time(2 * DAY)
        claim = self.next()
        parties = self.lender, self.buyer, self.owner
        before = [self.usd6(party) for party in parties]
        for party in parties:
            party.follow(claim)
        return [self.usd6(party) - usd6 for party, usd6 in zip(parties, before, strict=True)]

    def usd6(self, party):
        return self.view("TestUsd", "balanceOf(address)", int(party.account, 16))

    def events(self, contract, name):
        """The fields of all raw events of this kind, from whichever address."""
        event = contract_abi(contract).events[name]
        query = {"fromBlock": "0x0", "topics": ["0x" + event.topic.hex()]}
        return [
            event.decode(
                [bytes.fromhex(topic[2:]) for topic in log["topics"]],
                bytes.fromhex(log["data"][2:]),
            )
            for log in self.world.rpc("eth_getLogs", query)
        ]

    def total(self, contract, name):
        return sum(fields["amountUsd6"] for fields in self.events(contract, name))


@pytest.mark.timeout(1_500)
def test_owner_guide__followed_by_all_parties__borrows_sells_and_pays_everybody(tmp_path):
    with Machine(tmp_path, forks=True, chain_type="l1") as machine:
        story = Financing(machine)
        story.start_platform()
        story.backtest()
        story.take_shares()
        story.go_live()
        lending, purchase = story.borrow_and_sell()
        raised_usd6 = story.usd6(story.owner)
        lender_usd6, buyer_usd6, owner_usd6 = story.earn()

        for review in (lending, purchase):
            assert "The seller is also the sponsor, operator and transfer agent" in review
            assert "No other cluster here lists" in review
        # The owner has fronted nothing. It may have got the registrar's token sum.
        assert raised_usd6 // USD == 90_000 + 600 * 40
        streamed_usd6 = story.total("ClusterShare", "StreamFunded")
        costs_usd6 = story.total("Waterfall", "OperatingCostWithdrawn")
        assert 0 <= story.total("Waterfall", "TrancheAssigned") - lender_usd6 <= 1
        assert 0 <= streamed_usd6 * 40 // 100 - buyer_usd6 <= 1
        assert 0 <= streamed_usd6 * 60 // 100 + costs_usd6 - owner_usd6 <= 1
        assert min(lender_usd6, buyer_usd6) > USD
        assert story.owner.commands == 8
        assert not story.blocks
