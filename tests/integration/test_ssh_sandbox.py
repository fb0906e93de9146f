"""The example hook, with OpenSSH's real server and client on this machine."""

import asyncio
import json
import shutil
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

import httpx
import psutil
import pytest

import rackstream
from rackstream.access.access_watch import AccessWatch
from rackstream.access.hook_runner import HookRunner
from rackstream.access.ssh_sandbox import gpu_devices
from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.plan import OutOfDate
from rackstream.domain.leases.ssh_key import parse_ssh_key
from tests.support.required import require
from tests.support.servers.ports import standing_ports


def run(*command, **options):
    return subprocess.run(
        command, capture_output=True, text=True, check=False, timeout=90, **options
    )


class Sandbox:
    def __init__(self, folder):
        self.folder = folder
        (self.port,) = standing_ports(1)
        for name in ("mira", "noah"):
            run("ssh-keygen", "-qt", "ed25519", "-N", "", "-f", folder / name).check_returncode()

    def key(self, name):
        return parse_ssh_key((self.folder / f"{name}.pub").read_bytes())

    def hook(self, action, *options, key_of=None, **changes):
        """Returns its error message."""
        key = key_of and self.key(key_of).line
        grant = {"leaseId": 1, "sshKey": key, "gpus": [], "host": f"node:{self.port}"} | changes
        command = (sys.executable, "-m", "rackstream.access.ssh_sandbox", *options)
        done = run(*command, self.folder, action, input=json.dumps(grant))
        assert bool(done.returncode) == bool(done.stderr)
        return done.stderr

    def ssh(self, name, command):
        options = (
            "BatchMode=yes", "IdentitiesOnly=yes", "IdentityAgent=none", "LogLevel=ERROR",
            "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", f"Port={self.port}",
            f"IdentityFile={self.folder / name}",
        )  # fmt: skip
        done = run(
            "ssh",
            "-nF",
            "none",
            *(f"-o{option}" for option in options),
            "lessee@127.0.0.1",
            command,
        )
        return done.stdout + done.stderr

    def processes(self):
        supervisor = psutil.Process(int((self.folder / "lease-1" / "pid").read_text()))
        return supervisor.children(recursive=True)


@pytest.fixture
def sandbox():
    require(
        all(map(shutil.which, ("bwrap", "ssh", "/usr/sbin/sshd"))), "needs bubblewrap and OpenSSH"
    )
    probe = run("bwrap", "--unshare-all", "--ro-bind", "/", "/", "--proc", "/proc", "true")
    require(probe.returncode == 0, f"this machine allows no sandboxes: {probe.stderr}")
    # Not in pytest's folder, which `nobody` cannot enter.
    with tempfile.TemporaryDirectory() as folder:
        Path(folder).chmod(0o755)
        found = Sandbox(Path(folder))
        yield found
        assert found.hook("close") == ""


def test_open__with_a_key__admits_only_it_and_only_to_the_sandbox(sandbox):
    assert sandbox.hook("open", key_of="mira") == ""

    # Mira is "lessee" on the host "lease-1", with no other home folder and an empty /tmp.
    assert sandbox.ssh("mira", "whoami; uname -n; ls /home /tmp").split() == [
        "lessee", "lease-1", "/home:", "lessee", "/tmp:",
    ]  # fmt: skip
    host_network = str(Path("/proc/self/ns/net").readlink())
    assert sandbox.ssh("mira", "readlink /proc/self/ns/net").strip() != host_network
    assert "Permission denied" in sandbox.ssh("noah", "true")
    assert all(process.uids().real != 0 for process in sandbox.processes()[:1]), "runs as root"
    shown = run("ssh-keygen", "-lf", sandbox.folder / "mira.pub").stdout
    assert sandbox.key("mira").fingerprint in shown.split()


def test_open__another_key_then_none__shuts_out_the_old_one_and_keeps_files(sandbox):
    sandbox.hook("open", key_of="mira")
    sandbox.ssh("mira", "echo weights > model")
    sandbox.hook("open", key_of="noah")
    assert "Permission denied" in sandbox.ssh("mira", "true")
    assert sandbox.ssh("noah", "cat model") == "weights\n"
    sandbox.hook("open", key_of=None)
    assert "Connection refused" in sandbox.ssh("noah", "true")


def test_close__with_a_job_and_files__leaves_nothing_to_the_next_holder(sandbox):
    sandbox.hook("open", key_of="mira")
    sandbox.ssh("mira", "mkdir -m 0 private; nohup sleep 600 > out 2>&1 &")
    # Opening it again for the same holder keeps the job. Only closing ends it.
    assert sandbox.hook("open", key_of="mira") == ""
    (job,) = [process for process in sandbox.processes() if process.name() == "sleep"]
    assert sandbox.hook("close") == ""
    job.wait(timeout=60)
    assert "Connection refused" in sandbox.ssh("mira", "true")
    sandbox.hook("open", key_of="noah")
    assert sandbox.ssh("noah", "ls -a") == ".\n..\n"


HOLD_40_MB = "python3 -c 'import time; held = b\"x\" * 40_000_000; time.sleep(600)'"


@pytest.mark.parametrize(
    "job",
    [
        f"for job in 1 2 3; do {HOLD_40_MB} & done; wait",
        "head -c 60M /dev/zero | tee /tmp/file > /dev/shm/file; sleep 600",
    ],
    ids=["processes", "files"],
)
def test_open__jobs_together_exceed_the_memory__ends_them_and_keeps_the_home(sandbox, job):
    assert sandbox.hook("open", "--mb-per-gpu=100", key_of="mira") == ""

    sandbox.ssh("mira", f"echo weights > model; {job}")

    said = sandbox.ssh("mira", "cat /etc/motd model; ls /tmp")
    assert said.endswith("all jobs were ended, as they used over 100 MB.\nweights\n")


def test_extend__with_a_running_job__keeps_it_until_the_stay_ends(sandbox):
    """The whole way: the library, the contract, a reporter, `access` and the hook."""
    with rackstream.local(quiet=True) as platform, platform.as_account("TEST::2") as mira:

        async def restart_access():
            deployment = deployments.load(platform.deployments, 31337)
            client = ChainClient.for_deployment(deployment, platform.urls["chain"])
            command = [sys.executable, "-m", "rackstream.access.ssh_sandbox", sandbox.folder]
            hook = HookRunner(command, sandbox.folder / "open.json", timeout_seconds=90)
            uuids = ["R-0", "R-1", "R-2"]
            watch = AccessWatch(
                client, deployment, hook, cluster_id=1, uuids=uuids, confirmations=0
            )
            await watch.poll((await client.block()).time)
            await client.close()

        def pass_hour():
            platform.report_hour("R")
            asyncio.run(restart_access())

        platform.create_cluster("Rack", "R", gpus=3, model="H100").send()
        platform.fund(mira.address)
        readings = [{"gpu": "R-0", "uptime": 0.5}, {"uptime": 1}]
        httpx.post(platform.urls["readings"], json=readings, timeout=120).raise_for_status()
        offer = platform.offer_gpus("R", 3, 24, 2).send()
        too_late = mira.rent(platform.offer_gpus("R", 3, 24, 3).send(), 3, 1)
        lease = mira.rent(offer, 1, 1, ssh_key=sandbox.folder / "mira.pub").send()
        with pytest.raises(OutOfDate, match="other leases have taken"):
            too_late.send()
        assignment = platform.assign_gpus(lease, f"node:{sandbox.port}")
        assert "1 machine: R-1" in str(assignment), "R-0 is failing"
        assignment.send()
        pass_hour()
        sandbox.ssh("mira", "echo weights > model; nohup sleep 600 > out 2>&1 &")
        (job,) = [process for process in sandbox.processes() if process.name() == "sleep"]

        extension = mira.extend(lease, 5).send()
        platform.assign_gpus(extension).send()
        pass_hour()
        assert job in sandbox.processes()
        assert sandbox.ssh("mira", "cat model") == "weights\n"

        mira.end_lease(extension).send()
        pass_hour()
        job.wait(timeout=60)
        assert not list(sandbox.folder.glob("lease-*"))
        assert platform.price_index("H100").prices[0].gpu_hours == 1 + 1


def test_open__port_missing_or_taken__fails_with_the_reason(sandbox):
    assert "does not end with a port" in sandbox.hook("open", key_of="mira", host="node")
    with socket.create_server(("127.0.0.1", sandbox.port)):
        assert "already in use" in sandbox.hook("open", key_of="mira")


def test_gpu_devices__one_of_two_leased__has_its_minor_number(tmp_path):
    for bus, uuid, minor in (("0000:07:00.0", "GPU-a", 2), ("0000:48:00.0", "GPU-b", 0)):
        (tmp_path / bus).mkdir()
        text = f"Model: \t\t NVIDIA H100\nGPU UUID: \t {uuid}\nDevice Minor: \t {minor}\n"
        (tmp_path / bus / "information").write_text(text)
    assert gpu_devices(["GPU-a"], tmp_path) == ["/dev/nvidia2", "/dev/nvidiactl", "/dev/nvidia-uvm"]
    with pytest.raises(ValueError, match="only 1 of the 2 leased GPUs"):
        gpu_devices(["GPU-a", "GPU-c"], tmp_path)
