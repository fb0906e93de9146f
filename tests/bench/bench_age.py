"""What a chain's age costs its readers, in requests and in CPU time."""

import os
import shutil
import time
import timeit
from contextlib import closing
from functools import partial

import pytest

import rackstream
from rackstream.chain import deployments
from rackstream.chain.abi import contract_abi
from rackstream.domain.formatting import CENT
from tests.support.chain.old_node import OldNode
from tests.support.features.year_old import STATEMENT, Reader, year_old_platform
from tests.support.operating.machine import APPLY, Machine

MONTH_BLOCKS = int(os.environ.get("RACKSTREAM_BENCH_BLOCKS", 30 * 43_200))
PAYMENTS = 2_000
SERVICES = ("reporter", "gateway", "keeper", "web")
SECONDS_AFTER_START = 20


def measure(machine: Machine, name: str) -> dict[str, int]:
    counts, found = machine.provider.counts, {}

    def count(step: str, run) -> None:
        before = counts.copy()
        run()
        found[step] = (counts - before).total()
        print(f"{name}, {step}: {found[step]}  {dict(counts - before)}", flush=True)

    def start() -> None:
        machine.start()
        machine.until(lambda: machine.is_ready(*SERVICES), "readiness", 3_600, pause=3)
        time.sleep(SECONDS_AFTER_START)
        machine.stop()

    count("apply", lambda: machine.run(APPLY))
    count("first portfolio view", lambda: machine.run("rackstream portfolio view"))
    count("second portfolio view", lambda: machine.run("rackstream portfolio view"))
    count("first cluster list", lambda: machine.run("rackstream cluster list"))
    count("second cluster list", lambda: machine.run("rackstream cluster list"))
    count("first start", start)
    count("restart", start)
    backup = machine.root / f"{name}.tar"
    machine.run(f"rackstream backup {backup}")
    # As on another machine.
    password, machine.folder = machine.folder / "keys/backup.password", machine.root / name
    machine.folder.mkdir()
    shutil.rmtree(machine.root / "cache", ignore_errors=True)
    count("restore", lambda: machine.run(f"rackstream restore {backup} --password-file {password}"))
    return found


def pay_for_inference(machine: Machine) -> None:
    """The owner pays a cent, PAYMENTS times, each in a block of its own."""
    record = deployments.load(machine.folder / "deployments", int(machine.rpc("eth_chainId"), 16))
    owner = machine.address("owner")

    def send(contract: str, function: str, *arguments: object) -> None:
        data = "0x" + contract_abi(contract).functions[function].encode(arguments).hex()
        call = {"from": owner, "to": record.address_of(contract), "data": data, "gas": hex(10**6)}
        machine.rpc("eth_sendTransaction", call)

    machine.rpc("hardhat_impersonateAccount", owner)
    machine.rpc("hardhat_setBalance", owner, hex(10**20))
    machine.rpc("evm_setAutomine", True)
    send("TestUsd", "mint", owner, PAYMENTS * CENT)
    send("TestUsd", "approve", record.address_of("InferencePayments"), PAYMENTS * CENT)
    for number in range(PAYMENTS):
        send("InferencePayments", "pay", (1, bytes(32)), CENT, [], number.to_bytes(32))
    machine.rpc("evm_setAutomine", False)


def test_requests__after_a_month__are_at_most_twice_those_on_a_new_chain(tmp_path):
    """A month of two-second blocks, with 2,000 payments. A request can cover 500 blocks."""
    with Machine(tmp_path, chain_type="l1") as machine:
        machine.init()
        # Deploy with instant mining. Then add the two seconds that each block would have taken.
        machine.rpc("evm_setAutomine", True)
        machine.run(APPLY)
        machine.rpc("evm_setAutomine", False)
        machine.pass_time(2 * machine.head())
        new = measure(machine, "new")
        pay_for_inference(machine)
        # The blocks are two seconds apart only at the end, so that no reports are missing.
        machine.rpc("hardhat_mine", hex(MONTH_BLOCKS - 1_000), hex(0))
        machine.age(1_000)
        old = measure(machine, "old")

    repeated = ("apply", "second portfolio view", "second cluster list", "restart", "restore")
    assert {step: (new[step], old[step]) for step in repeated if old[step] > 2 * new[step]} == {}


@pytest.fixture(scope="module")
def platform(tmp_path_factory):
    with year_old_platform(tmp_path_factory.mktemp("record")) as platform:
        yield platform


def test_statement__after_a_year__scans_only_the_first_time(platform, tmp_path):
    with closing(OldNode(platform.anvil_url)) as node:
        reader = Reader(platform, node, tmp_path / "reader")
        reader.json(STATEMENT)
        scans = node.scanned_blocks / node.end
        first = node.requests.pop("eth_getLogs")
        reader.json(STATEMENT)
        second = node.requests["eth_getLogs"]

    print(f"\nstatement: {scans:.2f} scans and {first} requests for events, then {second} requests")
    assert scans <= 2
    assert second <= 50


@pytest.mark.parametrize("block_seconds", [2, 0.25])
def test_portfolio__after_a_year__needs_the_cpu_of_a_young_chain(platform, tmp_path, block_seconds):
    line = "portfolio view {holder} --json"

    def cpu_seconds(name, **options):
        with closing(OldNode(platform.anvil_url, block_seconds=block_seconds, **options)) as node:
            reader = Reader(platform, node, tmp_path / name)
            reader.json(line)
            return min(reader.cpu_seconds(line) for _ in range(5))

    young = cpu_seconds("young", is_young=True)
    old = cpu_seconds("old")

    print(f"\n{block_seconds} s a block: {old:.2f} s / {young:.2f} s of CPU = {old / young:.2f}")
    assert old <= 1.5 * young


def repeated_cpu_seconds(platform):
    holder = platform.as_account("TEST::1")
    buyer = platform.as_account("TEST::2")
    calls = {
        "portfolio": holder.portfolio,
        "clusters": holder.clusters,
        "buy": lambda: buyer.buy(1, dollars=2_000),
    }
    timed = partial(timeit.repeat, timer=time.process_time, number=1, repeat=8)
    return {name: min(timed(call)) for name, call in calls.items()}


def test_library__repeated_after_eight_years__is_compared_with_a_month():
    loan = {"lender": "TEST::3", "dollars": 125_000, "rate": "11%", "months": 60}
    deal = {"holders": {"TEST::1": 750}, "share_price": 100, "loans": [loan]}
    seconds = []
    with rackstream.local(quiet=True, long_run=True) as platform:
        platform.create_cluster("SPV", "SPV", gpus=8, model="H100", **deal).send()
        platform.fund("TEST::2", 10_000)
        for days in (30, 3_030):
            platform.simulate(1, days, rent=2.60, uptime=0.99, utilisation=0.8)
            platform.as_account("TEST::1").sell(1, 300, price=102).send()
            seconds.append(repeated_cpu_seconds(platform))

    young, old = seconds
    for name in young:
        print(f"\n{name}: {old[name]:.2f} s / {young[name]:.2f} s = {old[name] / young[name]:.2f}")
