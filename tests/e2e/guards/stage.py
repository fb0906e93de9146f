"""The platform on which verbs are tried, and the means to run them and to undo them."""

import json
from contextlib import chdir, closing, contextmanager
from functools import cache
from pathlib import Path
from typing import NamedTuple

import rackstream
from rackstream.chain import contract_releases
from rackstream.domain.signing.codec import to_hex
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import LOCAL_CHAIN_ID
from tests.e2e.advice.story import DAY
from tests.e2e.guards.cases import BUSINESS, PREPARATIONS, case_of
from tests.e2e.guards.states import previous_release
from tests.stories import opening
from tests.stories.story import DIRECT, INVESTORS, OFFERED, RandomStory
from tests.support.chain.own_node import Node
from tests.support.deployments.versions import installed

_GENESIS = 1_893_456_000
_OTHERS = {"taker": "TEST::14", "stranger": "TEST::13"}
_A_MINUTE = 60 / DAY
_IDS = ("offerId", "leaseId", "orderId", "proposalId", "callId")
_REPORTER_KEY = Signer(bytes(31) + b"\x07")
_SSH_KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB"


@contextmanager
def staged(state, folder):
    """Bring a new platform into a state. Then its reporter stops, so that only the verbs act."""
    node = Node()
    node.start(LOCAL_CHAIN_ID, 10, "--timestamp", str(_GENESIS), "--prune-history", "500")
    records = folder / "deployments"
    try:
        with chdir(folder):
            if state is previous_release:
                _deploy_previous_release(node.url, records)
            with rackstream.local(node=node.url, deployments=records, quiet=True) as platform:
                stage = Stage(platform)
                stage.open()
                state(stage)
            with rackstream.connect(node.url, deployments=records) as platform, closing(stage):
                stage.connect(platform)
                yield stage
    finally:
        node.kill()


def _deploy_previous_release(url, records):
    releases = {name: contract_releases.load(name) for name in contract_releases.finished()[:-1]}
    with installed(records.with_name("releases"), releases):
        rackstream.deploy(url, deployments=records).close()


class Outcome(NamedTuple):
    """What a command did. `receipts` are of all blocks that were mined meanwhile."""

    is_refused: bool
    said: str
    document: dict
    receipts: list

    @property
    def has_acted(self):
        return bool(self.receipts) and not self.is_refused


class Stage(RandomStory):
    """`cluster` is the one that the state concerns. `ids` has what earlier steps have created."""

    def __init__(self, platform):
        super().__init__(platform)
        self.accounts |= _OTHERS
        self.cluster = OFFERED
        self.ids = {}

    def connect(self, platform):
        self.platform = platform
        self.contract = cache(platform.contract)
        self._client = cache(platform.as_account)

    def open(self):
        """Ann holds shares of both live clusters, and has made the offered one's loan."""
        for account in INVESTORS.values():
            self.platform.fund(account, 900_000)
        holders = {INVESTORS["ann"]: 400, INVESTORS["bob"]: 200, INVESTORS["dan"]: 100}
        file = opening.write_cluster_file("Offered", "OFF", loans=[60_000])
        self.platform.create_cluster(file=file, holders=holders, lenders=[INVESTORS["ann"]]).send()
        opening.create_direct(self)
        self.send(f"share transfer {DIRECT} --to {INVESTORS['bob']} --shares 60", INVESTORS["dan"])
        opening.create_planned(self, on_order="30%")
        self.platform.simulate([OFFERED, DIRECT], 1, utilisation=0.8, rent=9)

    def do_business(self):
        self._write_files()
        self.send("dispute set-window 3600", self.accounts["issuer"])
        self.platform.report_hour(self.cluster)
        for name in BUSINESS:
            self.prepare([name])

    def _write_files(self):
        yesterday = self.date(days_ahead=-1)
        prices = "".join(f"{yesterday} {hour:02}:00 UTC,20\n" for hour in range(24))
        files = {
            "new.toml": self.output("cluster template --gpu H100 --count 2"),
            "buyers.csv": f"wallet,shares\n{self.address('cy')},2\n",
            "invoices.csv": f"invoice,date,amount\nINV-9,{yesterday},44.00\n",
            "prices.csv": f"time,price (USD/MWh)\n{prices}",
            "evidence.json": "{}",
            "uuids.txt": "GPU-0\nGPU-1",
            "key.pub": _SSH_KEY,
        }
        for name, text in files.items():
            Path(name).write_text(text)
        manifest = f"--cluster 4 --agent {self['deputy']} --list uuids.txt --since 2020-01-01"
        self.send(f"agent manifest {manifest}")
        opening.write_planned_file(self, "Next", "NEXT", on_order="0%")

    def rpc(self, method, *parameters):
        return self.platform.web3.provider.make_request(method, parameters)["result"]

    def wait(self, days):
        self.rpc("evm_increaseTime", int(days * DAY))
        self.rpc("evm_mine")

    @contextmanager
    def undone(self):
        """Quicker than `branch`, because it leaves the reporter alone."""
        snapshot = self.rpc("evm_snapshot")
        ids = dict(self.ids)
        record = self.records / f"{LOCAL_CHAIN_ID}.json"
        recorded = record.read_bytes()
        try:
            yield
        finally:
            self.rpc("evm_revert", snapshot)
            self.ids = ids
            record.write_bytes(recorded)

    def prepare(self, steps):
        """Take the steps that the state allows. A verb must also cope without the others."""
        for step in steps:
            if not isinstance(step, str):
                self.wait(step)
                continue
            if step in self.ids:
                continue
            signer, line = (BUSINESS | PREPARATIONS).get(step) or self.ready(step)
            outcome = self.attempt(signer, self.filled(line), "--yes")
            if outcome.is_refused:
                self.findings.log.append(f"{step}: {outcome.said[-300:]}")
            document = outcome.document
            found = document | (document.get("result") or document.get("order") or {})
            self.ids[step] = next((found[key] for key in _IDS if key in found), 1)

    def ready(self, verb):
        """Prepare a verb's case. Returns its signer and its line."""
        case = case_of(verb)
        self.prepare([*case.after, _A_MINUTE])
        return case.signer, self.filled(f"{verb} {case.arguments}")

    def filled(self, line):
        return line.format_map(self)

    def __getitem__(self, name):
        """The value of a name in braces."""
        if name in self.accounts:
            return self.address(name)
        if name.startswith("in_"):
            return self.date(days_ahead=int(name.split("_")[1]))
        match name:
            case "cluster":
                return self.cluster
            case "today" | "yesterday":
                return self.date(days_ahead=0 if name == "today" else -1)
            case "origin":
                return "--country 528 --class professional"
            case "new_id":
                return "0x" + "11" * 16
            case "dan_id":
                rows = self.platform.holders(DIRECT)
                return next(row.investor_id for row in rows if row.owner == self["dan"])
            case "last_epoch":
                return self.contract("MetricsOracle").functions.nextEpoch(self.cluster).call() - 1
            case "reporter_key":
                return _REPORTER_KEY.address
            case "possession":
                digest_of = self.contract("ReporterRegistry").functions.possessionDigest
                digest = digest_of(self["ann"], _REPORTER_KEY.address).call()
                return to_hex(_REPORTER_KEY.sign(digest))
        return self.ids[name]

    def attempt(self, signer, line, *flags):
        """Run a command, whatever comes of it. An unexpected exception fails the test."""
        height = self.height
        result = self.run(line, self.accounts[signer], "--json", *flags)
        document = json.loads(result.stdout) if result.stdout.startswith("{") else {}
        said = " ".join(result.stderr.split())
        return Outcome(bool(result.exit_code), said, document, self.since(height))

    @property
    def height(self):
        return int(self.rpc("eth_blockNumber"), 16)

    def since(self, height):
        blocks = map(hex, range(height + 1, self.height + 1))
        return [receipt for block in blocks for receipt in self.rpc("eth_getBlockReceipts", block)]
