"""LiteLLM's proxy before the same model server, with the settings that its makers recommend.

It is installed into an environment of its own below `out/bench/`. The settings are from its pages
"Production Best Practices" and "Server Tuning": production mode, one Uvicorn worker for an
instance, only errors in the log. It has no database, key, cache or callback, which add work.
"""

import json
from pathlib import Path
from typing import Final

import httpx

from rackstream.kit.processes import Program, service_environment
from tests.bench.environments import install
from tests.support.gateway.selling import MODEL
from tests.support.servers.ports import standing_ports

VERSION: Final = "1.91.5"

_START_SECONDS: Final = 300.0


def proxy(model_server: str, folder: Path) -> tuple[Program, int]:
    """The proxy, not started yet, and its port."""
    programs = install("litellm", VERSION, "[proxy]")
    (port,) = standing_ports(1)
    config = {
        "model_list": [
            {
                "model_name": MODEL,
                "litellm_params": {
                    "model": f"openai/{MODEL}",
                    "api_base": f"{model_server}/v1",
                    "api_key": "none",
                },
            }
        ],
        "litellm_settings": {"set_verbose": False, "request_timeout": 600},
    }
    # JSON is YAML.
    path = folder / "litellm.yaml"
    path.write_text(json.dumps(config))
    # LITELLM_LOG does not apply to Uvicorn, which logs every request by default.
    logging = folder / "litellm-logging.json"
    logging.write_text(
        json.dumps({"version": 1, "loggers": {"uvicorn.access": {"level": "ERROR"}}})
    )
    command = [
        str(programs / "litellm"), "--config", str(path), "--host", "127.0.0.1",
        "--port", str(port), "--num_workers", "1", "--telemetry", "False",
        "--log_config", str(logging),
    ]  # fmt: skip
    environment = service_environment() | {
        "LITELLM_MODE": "PRODUCTION",
        "LITELLM_LOG": "ERROR",
        # Its list of prices comes with the package; otherwise it is downloaded at the start.
        "LITELLM_LOCAL_MODEL_COST_MAP": "True",
    }

    def answers() -> bool:
        try:
            url = f"http://127.0.0.1:{port}/health/liveliness"
            return httpx.get(url, timeout=2).status_code == 200
        except httpx.TransportError:
            return False

    # This project's packages are not for LiteLLM.
    environment.pop("PYTHONPATH", None)
    log = folder / "litellm.log"
    program = Program(
        "litellm", command, environment, log, answers, _START_SECONDS, directory=folder
    )
    return program, port
