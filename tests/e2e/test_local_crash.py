"""A saved local chain, after `kill -9` of all its processes, and after it has lost blocks."""

import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import httpx
import psutil
import pytest

import rackstream
from rackstream.simulate.local import host
from tests.support.servers.forked_local import start_host_normally

WORK = """
import sys, httpx, rackstream

platform = rackstream.local("rack", quiet=True)
platform.create_cluster("Rack", "RACK", gpus=2, model="H100", holders={"TEST::1": 10}).send()
dated = {}
for uptime in (1, 0.5, 0.25):
    post = {"cluster": 1, "uptime": uptime, "utilization": 0.1} | dated
    answer = httpx.post(platform.urls["readings"], json=post, timeout=60).raise_for_status()
    dated = {"epoch": answer.json()["epoch"] + 1}
platform.fund("TEST::3", 500)
platform.as_account("TEST::3").pay("RACK", 123).send()
print("done", flush=True)
sys.stdin.read()
"""


@pytest.fixture(autouse=True)
def own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setattr(host, "_start_process", start_host_normally)


def post_hour(platform, uptime, **dated):
    post = {"cluster": 1, "uptime": uptime, "utilization": 0.1} | dated
    httpx.post(platform.urls["readings"], json=post, timeout=60).raise_for_status()


def kill_everything(program):
    database = Path("rack/local-chain/state/postgres/postmaster.pid").read_text().split()[0]
    parents = [psutil.Process(program.pid), psutil.Process(int(database))]
    processes = [*parents, *(child for one in parents for child in one.children(recursive=True))]
    # Stopped first, so that none of them sees another end, and saves the chain.
    for end in (psutil.Process.suspend, psutil.Process.kill):
        for process in processes:
            with suppress(psutil.NoSuchProcess):
                end(process)
    psutil.wait_procs(processes, timeout=5)


def test_local__all_processes_killed__has_its_hours_and_payments_and_takes_the_next_post(
    capfd,
):
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
    with subprocess.Popen([sys.executable, "-c", WORK], **pipes) as program:
        assert "done\n" in iter(program.stdout.readline, "")
        kill_everything(program)

    with rackstream.local("rack", quiet=True) as platform:
        # The monitor may have missed the answer to its last post.
        post_hour(platform, uptime=0.25, epoch=platform.uptime("RACK").hours[0].epoch)
        post_hour(platform, uptime=0.75)
        hours = platform.uptime("RACK").hours
        received_usd6, *_ = platform.contract("Waterfall").functions.state(1).call()

    assert [hour.available_gpu_seconds for hour in hours] == [5_400, 1_800, 3_600, 7_200]
    assert received_usd6 == 123_000_000
    assert "The last run did not end normally" in capfd.readouterr().err
    assert not Path("rack/local-chain/state/anvil.journal").exists()


def test_local__chain_reverted_behind_the_reporter__reports_its_hours_again_at_the_next_start(
    capfd,
):
    with rackstream.local("rack", quiet=True) as platform:
        platform.create_cluster("Rack", "RACK", gpus=2, model="H100").send()
        post_hour(platform, uptime=1)
        snapshot = platform.web3.testing.snapshot()
        post_hour(platform, uptime=0.5)
        post_hour(platform, uptime=0.25)
        platform.web3.testing.revert(snapshot)

    with rackstream.local("rack", quiet=True) as platform:
        post_hour(platform, uptime=0.75)
        hours = platform.uptime("RACK").hours

    assert [hour.available_gpu_seconds for hour in hours] == [5_400, 1_800, 3_600, 7_200]
    assert "The chain had lost its blocks after" in capfd.readouterr().err
