"""`init` on machines with faulty GPUs, and on a cluster's further nodes."""

import pytest
from ape import chain

from rackstream.host.machine import config, hardware, programs, serve
from tests.support.cli.hosting import edit, run
from tests.unit.oracle.agent.nvml_stand_in import Gpu, NvmlStandIn, lost


@pytest.fixture
def init(tmp_path, monkeypatch, accounts):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))

    def init(machine, gpus, options=""):
        driver = NvmlStandIn(*gpus)
        driver.nvmlDeviceGetPdi = lambda gpu: ord(gpu.uuid[-1])
        monkeypatch.setattr(hardware, "pynvml", driver)
        path = tmp_path / machine / "rackstream.toml"
        path.parent.mkdir()
        return path, run(f"init --rpc-url {chain.provider.http_uri} --file {path} {options}").output

    return init


def test_init__one_gpu_lost__lists_the_others_at_the_drivers_power(init):
    """The fake driver reports a power limit of 1,150 W."""
    path, output = init("rack", [Gpu("GPU-a", handle_error=lost()), Gpu("GPU-b")])

    written = config.read(path)
    assert [gpu.uuid for gpu in written.gpus] == ["GPU-b"]
    assert written.cluster.spec["gpuMaxPowerWatts"] == 1_150
    assert "left out: GPU number 0" in output
    assert "guesses" not in output


@pytest.mark.parametrize(
    ("gpus", "words"),
    [
        ([Gpu("GPU-a", None, is_mig=True)], "MIG mode"),
        ([Gpu("GPU-a", None)], "Not Supported"),
        ([], "lists no GPU"),
    ],
)
def test_init__no_readable_gpu__says_why_and_writes_no_file(init, gpus, words):
    path, output = init("rack", gpus)

    assert words in output
    assert list(path.parent.iterdir()) == []


def test_init__further_node_of_an_attested_cluster__joins_without_the_operators_key(init):
    """An attested GPU is named "UUID+chip id". The driver's double uses the UUID's last letter as
    the id. Adding the node twice adds its GPU once."""
    first, _ = init("first", [Gpu(f"GPU-a+{1:016X}")], "--account TEST::0")
    edit(first, 'gpuModel = "GB200"', 'gpuModel = "H100+GH100"')
    assert run(f"apply --file {first}").exit_code == 0
    joining = f"--platform {first.parent / 'deployments'} --reporter http://127.0.0.1:8101"

    path, output = init("second", [Gpu("GPU-c")], f"--as node --cluster 1 {joining}")
    node = config.read(path)
    added = [run(f"apply --file {first} --add-gpus {node.manifest}").output for _ in range(2)]

    assert "apply --add-gpus" in output
    assert [key.name for key in node.keys.glob("*.json")] == ["agent.json"]
    assert all("gpuCount: 1 → 2" in output for output in added)
    gpus = config.read(first).gpus
    assert {gpu.uuid for gpu in gpus} == {f"GPU-a+{1:016X}", f"GPU-c+{ord('c'):016X}"}
    assert len({gpu.agent for gpu in gpus}) == 2
    serve._require_applied(node)  # Must not raise.
    assert programs.setting_of(node, "agent", "attested") == "true"
