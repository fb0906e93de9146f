"""Two commits never have the same version, however their sources arrive."""

import re
import runpy
import shutil
import subprocess
from pathlib import Path

import pytest
from packaging.version import Version

from rackstream.version import VERSION
from tests.support.required import require

ROOT = Path(__file__).parents[2]
MODULE = "api/rackstream/version.py"


def git(folder, *arguments, at="2027-01-02T03:04:05+01:00"):
    people = {
        f"GIT_{who}_{what}": "a" for who in ("AUTHOR", "COMMITTER") for what in ("NAME", "EMAIL")
    }
    environment = people | {"GIT_COMMITTER_DATE": at}
    command = [shutil.which("git"), *arguments]
    return subprocess.check_output(command, cwd=folder, env=environment, text=True).strip()


def version_in(folder):
    return runpy.run_path(str(folder / MODULE))["full_version"]()


@pytest.fixture
def clone(tmp_path):
    """A repository with one commit and no tags."""
    folder = tmp_path / "clone"
    (folder / MODULE).parent.mkdir(parents=True)
    # In a downloaded archive, git has already filled the placeholder in.
    source = re.sub(r'"\d+ [0-9a-f]{40}"', '"$Format:%ct %H$"', (ROOT / MODULE).read_text())
    (folder / MODULE).write_text(source)
    shutil.copy(ROOT / ".gitattributes", folder)
    require(shutil.which("git"), "git is not installed")
    git(folder, "init", "--quiet")
    git(folder, "add", ".")
    git(folder, "commit", "--message=first")
    return folder


def test_full_version__later_commit__is_higher(clone):
    """The clone's first commit is from 2027-01-02 02:04:05 UTC."""
    first = version_in(clone)
    assert first == f"{VERSION}+20270102020405.g{git(clone, 'rev-parse', 'HEAD')[:12]}"
    git(clone, "commit", "--allow-empty", "--message=second", at="2027-01-02T02:04:06Z")
    assert Version(version_in(clone)) > Version(first)


def test_full_version__source_archive__is_that_of_its_commit(clone, tmp_path):
    git(clone, "archive", f"--output={tmp_path}/sources.zip", "HEAD")
    shutil.unpack_archive(tmp_path / "sources.zip", tmp_path / "unpacked")
    assert version_in(tmp_path / "unpacked") == version_in(clone)


def test_full_version__copy_inside_another_repository__is_unknown(clone):
    shutil.copytree(clone / "api", clone / "copy" / "api")
    assert version_in(clone / "copy") == f"{VERSION}+unknown"
