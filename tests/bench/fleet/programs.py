"""The benchmark's processes: model servers, vLLM's router, and gateways of two versions."""

import sys
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from rackstream.kit.processes import Program, is_answering, service_environment
from tests.bench.environments import install
from tests.bench.fleet import stand_in
from tests.support.gateway.model_servers import installed_servers
from tests.support.gateway.selling import GatewayProcess
from tests.support.servers.older_python import python_for
from tests.support.servers.ports import standing_ports

ROUTER_VERSION = "0.1.17"
BASELINE = "0440f551"
"""The commit of package 0.6.0."""


class SourceGateway(GatewayProcess):
    """A gateway that runs the source in its PYTHONPATH."""

    def _new(self) -> Program:
        command = [python_for(self.environment["PYTHONPATH"]), "-m", "rackstream", "gateway"]
        return Program("gateway", command, self.environment, self._log, is_ready=self._is_ready)


def server(port: int, folder: Path) -> Program:
    return local_program("stand-in", [sys.executable, stand_in.__file__, str(port)], port, folder)


def llama(port: int, slots: int, folder: Path) -> Program:
    installed = installed_servers()
    command = [str(installed / "llama/bin/llama-server"), "-m", str(installed / "smol.gguf")]
    options = f"--host 127.0.0.1 --port {port} -np {slots} -t 1 -c 2048 --no-webui --offline"
    return local_program("llama", command + options.split(), port, folder)


def vllm_router(port: int, servers: Sequence[str], folder: Path) -> Program:
    """vLLM's router with its default policy, `cache_aware`, and that policy's defaults."""
    programs = install("vllm-router", ROUTER_VERSION)
    command = [
        str(programs / "vllm-router"),
        "--host=127.0.0.1",
        f"--port={port}",
        "--prometheus-host=127.0.0.1",
        f"--prometheus-port={standing_ports(1)[0]}",
        "--log-level=warning",
        "--worker-urls",
        *servers,
    ]
    return local_program("router", command, port, folder)


def local_program(name: str, command: list[str], port: int, folder: Path) -> Program:
    return Program(
        name=name,
        command=command,
        environment=service_environment(HF_HUB_OFFLINE="1"),
        log=folder / f"{name}.log",
        is_ready=partial(is_answering, f"http://127.0.0.1:{port}/health"),
    )
