"""The demo for an ordinary user, with code, packages and home in an awkward folder."""

import json
import os
import shutil
import subprocess
import sysconfig
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest

from tests.e2e.conftest import ROOT
from tests.support.operating.ordinary_user import (
    AS_USER,
    NOBODY,
    PYTHONS,
    find_python,
    link_or_copy,
)
from tests.support.required import require

NAME = 'Zoë\'s "GPU" Projects, $5 & 100% ' + "long" * 20

# A machine's own PostgreSQL would lie in a plain path.
WITH_THE_WHEELS_POSTGRES = """
from rackstream.__main__ import main
from rackstream.base.store import postgres_programs
postgres_programs.find_programs = lambda *_, **__: None
raise SystemExit(main())
"""


@pytest.fixture
def python():
    """This version's interpreter, outside root's home."""
    found = find_python()
    require(found, f"an ordinary user can run none of {PYTHONS}")
    return found


@pytest.fixture
def home():
    # Only its owner may enter pytest's folder.
    with TemporaryDirectory(dir="/tmp") as parent:
        Path(parent).chmod(0o755)
        home = Path(parent, NAME)
        shutil.copytree(sysconfig.get_path("purelib"), home / "lib", copy_function=link_or_copy)
        shutil.copytree(ROOT / "api", home / "api")
        link_or_copy(shutil.which("anvil"), home / "anvil")
        if AS_USER:
            os.chown(home, NOBODY, NOBODY)
        link = Path(parent, "my link")
        link.symlink_to(home)
        yield link


def test_demo__ordinary_user_in_an_odd_path__succeeds_and_names_the_next_step(python, home):
    environment = {
        "HOME": str(home),
        "PATH": f"{home}:{os.defpath}",
        "PYTHONPATH": f"{home}/api:{home}/lib",
        "LANG": "xx_XX.UTF-8",
        "TZ": "Pacific/Chatham",
    }
    done = subprocess.run(
        [python, "-c", WITH_THE_WHEELS_POSTGRES, "demo", "--epochs", "2"],
        cwd=home,
        env=environment,
        capture_output=True,
        text=True,
        **AS_USER,
    )
    assert done.returncode == 0, done.stdout + done.stderr
    summary = home / "out/demo/summary.json"
    assert json.loads(summary.read_text())["succeeded"]
    assert summary.stat().st_uid != 0
    assert done.stdout.splitlines()[-1].startswith("Next: `rackstream up`")
