"""A machine with its own cluster is stolen, and its operator replaces the keys."""

import asyncio
import json
import re
import shutil
from contextlib import contextmanager

import pytest
from ape import chain

from rackstream.domain.types import UINT32_MAX
from rackstream.host.machine import config, status, successors
from rackstream.host.machine.checks.keys import without_revoked_ticks
from rackstream.host.machine.keystores import REPLACED, ensure_key, retire
from rackstream.kit.service.preflight.findings import good
from tests.support.chain.isolation import restored_chain
from tests.support.cli.hosting import run
from tests.support.deployments.record import Record

HOUR = 3_600
DAY = 24 * HOUR


@pytest.fixture
def file(path, deployer):
    deployer.transfer(ensure_key(path.with_name("keys"), "owner"), 10**19)
    ok("apply")
    pass_time(HOUR)
    return config.read(path)


@pytest.fixture
def thief(file, tmp_path_factory):
    """The folder with the thief's copy of the machine."""
    return shutil.copytree(file.path.parent, tmp_path_factory.mktemp("thief"), dirs_exist_ok=True)


def ok(line):
    result = run(f"{line} --yes")
    assert result.exit_code == 0, result.output
    return result.output


def pass_time(seconds):
    chain.mine(timestamp=chain.pending_timestamp + seconds)


def on_chain(file, function, *arguments):
    async def call():
        platform = status.platform_of(file)
        try:
            return await function(config.read(file.path), platform, *arguments)
        finally:
            await platform.client.close()

    return asyncio.run(call())


def key_findings():
    checks = json.loads(run("status --json").stdout)["checks"]
    return [check for check in checks if check["subject"] == "keys"]


def follow_status():
    for remedy in {check["remedy"] for check in key_findings()} - {None}:
        ok(re.search("`rackstream (.*)`", remedy)[1])


def switch_keys(file):
    """Do what `serve` does when a new key counts."""
    for name in on_chain(file, successors.find_due):
        retire(file.keys, name)


@contextmanager
def undone(folder, copy):
    shutil.copytree(folder, copy)
    with restored_chain():
        yield
    for entry in folder.iterdir():
        shutil.rmtree(entry) if entry.is_dir() else entry.unlink()
    shutil.copytree(copy, folder, dirs_exist_ok=True)
    shutil.rmtree(copy)


def test_replace__keys_in_every_order__leaves_the_thief_no_power(file, tmp_path_factory):
    """The other keys are replaced at once and alone, so their order cannot matter."""
    system = Record(file.records).system()
    stolen = {name: ensure_key(file.keys, name) for name in ("owner", "agent", "reporter")}
    copies = tmp_path_factory.mktemp("copies")
    orders = []

    def finish():
        pass_time(3 * HOUR)
        switch_keys(file)
        agent = ensure_key(file.keys, "agent")
        assert agent != stolen["agent"]
        assert on_chain(file, successors._agents_in_force) == {agent}
        pass_time(14 * DAY)
        switch_keys(file)
        follow_status()
        assert key_findings() == []
        assert system.registry.issuerOf(1) == ensure_key(file.keys, "owner") != stolen["owner"]
        assert system.oracle.reporters() == [ensure_key(file.keys, "reporter")]
        assert stolen["reporter"] not in system.oracle.reporters()

    def replace_rest(done):
        if len(done) == len(stolen):
            finish()
            orders.append(done)
        for name in sorted(stolen.keys() - set(done)):
            with undone(file.path.parent, copies / str(len(done))):
                assert "The key is replaced" not in ok(f"key replace {name}")
                replace_rest([*done, name])

    replace_rest([])

    assert len(orders) == 6


def test_status__thief_undoes_a_repair__says_so_and_apply_repeats_it(file, thief, deployer):
    old_owner = ensure_key(file.keys, "owner")
    said = ok("key replace owner")
    ok("key replace agent")
    assert "whoever has that key can undo repairs" in said
    assert "`rackstream key replace agent`" in said
    assert [check["result"] for check in key_findings()] == ["noted", "noted"]
    assert (
        on_chain(file, without_revoked_ticks, [good("agent", "ready")])[0].verdict.name == "NOTED"
    )

    deployer.transfer(old_owner, 10**18)
    ok(f"cluster spec cancel 1 --account {thief}/keys/owner.json")

    problems = " ".join(check["text"] for check in key_findings() if check["remedy"])
    assert "a repair may be undone" in problems
    assert "can sign samples, and no end is scheduled" in problems
    follow_status()
    assert [check["result"] for check in key_findings()] == ["noted", "noted"]
    assert "GPU-b" in ok("apply --replace-gpu GPU-a GPU-b")


def test_apply__old_owner_key_is_not_here__leaves_the_repair_to_the_issuer(file, deployer):
    copy = shutil.copytree(file.keys, file.path.with_name("copy"))
    old_root = file.gpus.root
    ok("key replace owner")
    shutil.rmtree(file.keys / REPLACED)

    said = ok("apply --replace-gpu GPU-a GPU-b")

    command = re.search("to the issuer, who registers the GPUs: `rackstream (.*)`", said)[1]
    deployer.transfer(ensure_key(copy, "owner"), 10**18)
    ok(f"{command} --account {copy}/owner.json")
    spec, _ = on_chain(file, lambda _, platform: platform.registry.spec_at(1, UINT32_MAX))
    assert spec.gpu_set_root == config.read(file.path).gpus.root != old_root


def test_status__revoked_key_is_copied_back__is_not_ticked(file, thief):
    ok("key replace keeper")
    shutil.copytree(thief / "keys", file.keys, dirs_exist_ok=True)

    (finding,) = on_chain(file, without_revoked_ticks, [good("keeper", "ready")])

    assert finding.remedy == "`rackstream key replace keeper`"
