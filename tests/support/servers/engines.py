"""A real S3 server (SeaweedFS) and a real Dask cluster, on loopback."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import httpx

from tests.support.measuring.reporting import ROOT
from tests.support.required import require
from tests.support.servers.ports import standing_ports

KEYS = ("reporter", "a-secret-key")
HOST = "127.0.0.1"


class S3Server:
    """It has the bucket `samples`, which KEYS may write and anybody may read."""

    def __init__(self, folder: Path) -> None:
        installed = os.environ.get("RACKSTREAM_TEST_S3_SERVER", ROOT / ".toolchain/s3-server")
        program = Path(installed) / "bin/weed"
        require(program.exists(), "SeaweedFS is not installed: run .ci/install-s3-server")
        credentials = [dict(zip(("accessKey", "secretKey"), KEYS, strict=True))]
        identities = [
            {"name": "reporter", "credentials": credentials, "actions": ["Admin", "Read", "Write"]},
            {"name": "anonymous", "actions": ["Read"]},
        ]
        (folder / "s3.json").write_text(json.dumps({"identities": identities}))
        parts = ("s3", "master", "volume", "filer")
        names = [f"{part}.port{kind}" for part in parts for kind in ("", ".grpc")]
        ports = dict(zip(names, standing_ports(len(names)), strict=True))
        options = ports | {
            "ip": HOST,
            "ip.bind": HOST,
            "master.telemetry": "false",
            "s3.port.iceberg": 0,
            "dir": ".",
            "s3.config": "s3.json",
            "s3.localSocket": "s3.sock",
            "filer.localSocket": "filer.sock",
            "master.volumeSizeLimitMB": 8,
            "volume.max": 20,
            "volume.minFreeSpace": "1MiB",
        }
        self._command = [program, "server", "-s3", *(f"-{k}={v}" for k, v in options.items())]
        self._folder = folder
        self._filer = f"http://{HOST}:{ports['filer.port']}"
        self.port = ports["s3.port"]
        self.url = f"s3://samples/reporter?endpoint=http://{HOST}:{self.port}"

    def start(self) -> None:
        with (self._folder / "weed.log").open("a") as log:
            self.process = subprocess.Popen(
                self._command,
                cwd=self._folder,
                env={"HOME": str(self._folder)},
                stdout=log,
                stderr=log,
            )

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    async def is_ready(self) -> bool:
        async with httpx.AsyncClient() as client:
            try:
                await client.post(f"{self._filer}/buckets/samples/")
                await client.get(f"http://{HOST}:{self.port}/status")
            except httpx.TransportError:
                return False
        return True

    async def has_unread_request(self) -> bool:
        """Whether the kernel holds bytes that the server has not read."""
        rows = [line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:]]
        return any(
            row[1].endswith(f":{self.port:04X}") and int(row[4].split(":")[1], 16) for row in rows
        )


@contextmanager
def dask_cluster(folder: Path) -> Iterator[tuple[str, dict[str, subprocess.Popen]]]:
    """The scheduler's address, and two workers by their addresses."""
    scheduler, *ports = standing_ports(3)
    address = f"tcp://{HOST}:{scheduler}"
    with ExitStack() as stack:
        log = stack.enter_context((folder / "dask.log").open("w"))

        def start(module, *arguments):
            local = ["--host", HOST, "--no-dashboard", "--dashboard-address", f"{HOST}:0"]
            process = subprocess.Popen(
                [sys.executable, "-m", f"distributed.cli.{module}", *local, *map(str, arguments)],
                cwd=folder,
                env=os.environ | {"PYTHONPATH": str(ROOT / "api")},
                stdout=log,
                stderr=log,
            )
            stack.enter_context(process)
            stack.callback(process.kill)
            return process

        start("dask_scheduler", "--port", scheduler)
        single = [address, "--no-nanny", "--nthreads", 1, "--local-directory", folder]
        yield (
            address,
            {
                f"tcp://{HOST}:{port}": start("dask_worker", *single, "--worker-port", port)
                for port in ports
            },
        )
