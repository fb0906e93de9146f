import pytest
from ape import chain

from rackstream.host.machine import hardware
from rackstream.host.machine.hardware import Hardware
from tests.support.cli.hosting import run


@pytest.fixture
def path(tmp_path, monkeypatch):
    """A new set-up for one RTX 4090, whose owner has no coins."""

    async def find(*_):
        return Hardware(["GPU-a"], {"source": "nvml"}, "NVIDIA GeForce RTX 4090")

    monkeypatch.setattr(hardware, "find", find)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    result = run(f"init --rpc-url {chain.provider.http_uri}")
    assert result.exit_code == 0, result.output
    return tmp_path / "rackstream.toml"
