"""`rackstream init --push`. tests/integration/commands/test_posted_readings.py also posts."""

import stat

import pytest
from ape import chain

from rackstream.domain.errors import ConfigurationError
from rackstream.host.machine import backup, config, programs
from rackstream.host.machine.gpus import posted_readings
from tests.support.cli.hosting import run

UUID = "GPU-5a5a5a5a-1111-2222-3333-000000000001"


@pytest.fixture
def init(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    return lambda options: run(f"init --rpc-url {chain.provider.http_uri} {options}")


def test_init__list_of_gpus__registers_them_and_keeps_the_token_private(init, tmp_path):
    (tmp_path / "gpus.txt").write_text(f"GPU 0: Tesla T4 (UUID: {UUID})\n")

    said = init("--gpu T4 --push gpus.txt").output

    written = config.read(tmp_path / "rackstream.toml")
    token = backup._files_to_save(written, print)["keys/push-token"]
    settings = programs._source_settings(written, "push")
    assert settings == {"gpus": UUID, "idle_watts": "10", "peak_watts": "70"}
    assert "post your own readings every minute" in said
    assert f"{programs.urls_of(written)['agent']}/v1/readings" in said
    assert stat.S_IMODE(token.stat().st_mode) == 0o600
    assert token.read_text().strip() not in said


def test_init__stated_busy_power__is_the_maximum_that_holders_see(init, tmp_path):
    said = init("--gpu H200 --push 8 --watts 300").output

    written = config.read(tmp_path / "rackstream.toml")
    assert written.cluster.typed_spec.gpu_max_power_watts == 300
    assert programs._source_settings(written, "push")["peak_watts"] == "300"
    assert programs.setting_of(written, "agent", "estimates_power") == "true"
    assert '"watts"' not in said


def test_stated_watts__real_money__needs_a_choice():
    assert posted_readings.stated_watts("measured", is_real_money=True) is None
    with pytest.raises(ConfigurationError, match="--push needs --watts"):
        posted_readings.stated_watts(None, is_real_money=True)


def test_declared_gpus__other_power_than_the_registered__is_refused():
    with pytest.raises(ConfigurationError, match="holders see the cluster's maxPower of 700 W"):
        posted_readings.declared_gpus("8", posted_readings.Rating(100, 700), watts=300)


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ("--push 0", "number of GPUs"),
        ("--push 2001", "number of GPUs"),
        ("--push 8 --watts 0.3", "whole watts"),
        ("--push 8 --watts 3", "--watts is 3"),
        ("--watts 300", "needs --push"),
        ("--push missing.txt", "missing.txt"),
        ("--push 8 --dcgm-url http://127.0.0.1:1", "cannot be used together"),
    ],
)
def test_init__bad_push__says_why_and_writes_no_key(init, tmp_path, options, reason):
    result = init(options)

    assert result.exit_code
    assert reason in result.output
    assert not (tmp_path / "keys").exists()
