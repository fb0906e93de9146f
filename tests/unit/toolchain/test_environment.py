"""Which Python makes the environment."""

import subprocess
import sys
import tomllib
import venv
from pathlib import Path

import click
import pytest

from scripts._toolchain import environment


def fake_python(folder: Path, name: str, prints: str, status: int = 0) -> Path:
    """A program that answers as a Python of some version does."""
    folder.mkdir(exist_ok=True)
    path = folder / name
    path.write_text(f"#!/bin/sh\necho '{prints}'\nexit {status}\n")
    path.chmod(0o755)
    return path


def test_find_python__first_candidate_is_too_new__returns_the_next_supported_one(
    tmp_path, monkeypatch
):
    fake_python(tmp_path, "python3", prints="3.15")
    fitting = fake_python(tmp_path, "python3.14", prints="3.14")
    monkeypatch.setenv("PATH", str(tmp_path))
    assert environment.find_python(asked=None) == str(fitting)


def test_find_python__none_fits__says_what_was_found_and_what_is_needed(tmp_path, monkeypatch):
    new = fake_python(tmp_path, "python3", prints="3.15")
    bare = fake_python(tmp_path, "python3.14", prints="No module named ensurepip", status=1)
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(SystemExit) as refusal:
        environment.find_python(asked=None)
    message = str(refusal.value)
    assert "3.14 is needed" in message
    assert f"{new}: 3.15" in message
    assert f"{bare}: cannot make environments" in message
    assert "make PYTHON=" in message


def test_find_python__requested_version_missing__does_not_fall_back(tmp_path, monkeypatch):
    fake_python(tmp_path, "python3", prints="3.14")
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(SystemExit, match=r"python3\.9: not found"):
        environment.find_python(asked="python3.9")


def test_find_python__only_the_venvs_own_interpreter__fails(tmp_path, monkeypatch):
    monkeypatch.setattr(environment, "VENV", tmp_path / ".venv")
    (tmp_path / ".venv").mkdir()
    fake_python(tmp_path / ".venv" / "bin", "python3", prints="3.14")
    monkeypatch.setenv("PATH", str(tmp_path / ".venv" / "bin"))
    with pytest.raises(SystemExit):
        environment.find_python(asked=None)


def test_supported_version__pyproject_image_and_readme__all_agree():
    major, minor = map(int, environment.SUPPORTED.split("."))
    project = tomllib.loads((environment.ROOT / "pyproject.toml").read_text())["project"]
    assert project["requires-python"] == f">={major}.{minor}"
    assert f"python:{major}.{minor}-" in (environment.ROOT / "Containerfile").read_text()
    assert f"Python {major}.{minor} and make" in (environment.ROOT / "README.md").read_text()


def test_version_of__this_interpreter__its_version():
    assert environment.version_of(sys.executable) == "{}.{}".format(*sys.version_info)


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    root = tmp_path / "Zoë's Projects"
    venv.create(root / ".venv", with_pip=False, symlinks=True)
    (root / ".venv/bin/pip").touch()
    (root / "package-lock.json").touch()
    monkeypatch.setattr(environment, "ROOT", root)
    monkeypatch.setattr(environment, "VENV", root / ".venv")
    monkeypatch.setattr(environment, "STAMP", root / "stamp")
    monkeypatch.setattr(environment, "UNFINISHED", root / "installing")
    return root


def test_is_usable__checkout_was_moved__is_false(checkout, monkeypatch):
    assert environment.is_usable(checkout / ".venv/bin/python")
    moved = checkout.rename(checkout.with_name("moved"))
    monkeypatch.setattr(environment, "VENV", moved / ".venv")
    assert not environment.is_usable(moved / ".venv/bin/python")


def test_is_usable__installation_was_interrupted__is_false(checkout, monkeypatch):
    monkeypatch.setattr(environment.packages, "install", lambda *_: sys.exit(130))
    with pytest.raises(SystemExit):
        environment.ensure_packages(None, is_development=False)
    assert not environment.is_usable(checkout / ".venv/bin/python")


def test_is_current__another_tool_changed_packages__only_additions_are_accepted(checkout):
    (packages,) = checkout.glob(".venv/lib/*/site-packages")
    (packages / "fastapi-1.dist-info").mkdir()
    stamp = [environment.inputs_digest("runnable"), *environment.installed_paths()]
    environment.STAMP.write_text("\n".join(stamp))
    (packages / "jupyter-1.dist-info").mkdir()
    assert environment.is_current("runnable")
    # The stamp holds only for the purpose that it was written for.
    assert not environment.is_current("ready")
    # Another tool upgrades a package that the stamp lists.
    (packages / "fastapi-1.dist-info").rename(packages / "fastapi-2.dist-info")
    assert not environment.is_current("runnable")


def test_ensure_packages__link_to_another_environment__is_refused_and_leaves_it_alone(
    tmp_path, monkeypatch
):
    other = tmp_path / "other"
    link = tmp_path / ".venv"
    venv.create(other, with_pip=False)
    before = sorted(other.rglob("*"))
    link.symlink_to(other)
    monkeypatch.setattr(environment, "VENV", link)
    monkeypatch.setattr(environment, "STAMP", tmp_path / "stamp")
    monkeypatch.setattr(environment.packages, "install", lambda *_: None)
    with pytest.raises(SystemExit, match=f"{link} is a link to {other}.*remove the link"):
        environment.ensure_packages(sys.executable, is_development=False)
    assert sorted(other.rglob("*")) == before


def test_put_sources_on_path__from_another_folder__runs_the_command(tmp_path):
    venv.create(tmp_path / "environment", with_pip=False)
    environment.put_sources_on_path(tmp_path / "environment" / "bin" / "python")
    (site_packages,) = tmp_path.glob("environment/lib/*/site-packages")
    (site_packages / "click").symlink_to(Path(click.__file__).parent)
    command = [tmp_path / "environment" / "bin" / "rackstream", "--help"]
    shown = subprocess.run(command, cwd=tmp_path, env={}, capture_output=True, text=True)
    assert shown.stdout.startswith("Usage: rackstream"), shown.stderr
