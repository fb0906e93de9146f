"""Commands beside `rackstream local`, whose output or last save fails."""

import os
import re
import shlex
import subprocess
import sys
import time

import pytest

from tests.support.servers.ports import standing_ports

COMMAND = [sys.executable, "-m", "rackstream"]


@pytest.fixture
def local(tmp_path):
    port, _, _ = standing_ports(3)
    command = [*COMMAND, "local", "--folder", tmp_path, "--port", str(port)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        yield process
        process.terminate()
        process.stdout.read()


def test_commands__output_or_save_fails__the_exit_status_tells_what_was_done(local, tmp_path):
    export = next(line for line in local.stdout if "export" in line)
    variables = dict(re.findall(r"(\w+)=(\S+)", export))

    def run(line, output=subprocess.DEVNULL):
        environment = os.environ | variables | {"PYTHONIOENCODING": "latin-1"}
        return subprocess.call([*COMMAND, *shlex.split(line)], env=environment, stdout=output)

    # From now on, the chain cannot be saved.
    chain = tmp_path / "local-chain/state/anvil.json"
    chain.unlink()
    chain.mkdir()

    reader, writer = os.pipe()
    os.close(reader)
    with os.fdopen(writer, "w") as closed:
        assert run("income pay 1 --dollars 10 --yes", closed) == 0
    assert run("cluster outlook 1") == 0
    year = time.gmtime().tm_year
    assert run(f"statement --year {year} --all-holders --out {tmp_path}/statements") == 0

    local.terminate()
    assert local.wait() == 1
