"""`rackstream new`: the files that it writes, and where the project gets Rackstream."""

import json
import re
import tomllib
from importlib.metadata import PathDistribution
from pathlib import Path

import pytest
import yaml

from rackstream.cli.project.files import COPIED, project_files
from rackstream.cli.project.origin import Origin, origin_of
from rackstream.domain.errors import ConfigurationError
from rackstream.kit.deployment.ape_project import DEFAULTS
from rackstream.own.clusters import cluster_file
from tests.support.cli.hosting import run

ROOT = Path(__file__).resolve().parents[4]
COMMIT = "23f3f0e16" + "0" * 31


def installed_with(folder, record):
    (folder / "METADATA").write_text("Name: rackstream\nVersion: 1.0+g23f3f0e\n")
    if record is not None:
        (folder / "direct_url.json").write_text(json.dumps(record))
    return PathDistribution(folder)


@pytest.mark.parametrize(
    ("record", "specifier"),
    [
        (None, "==1.0+g23f3f0e"),
        (
            {"url": "https://host.example/r.whl", "archive_info": {}},
            " @ https://host.example/r.whl",
        ),
        ({"url": ROOT.as_uri(), "dir_info": {}}, f" @ {ROOT.as_uri()}"),
        (
            {
                "url": "ssh://git@host.example/all.git",
                "vcs_info": {"vcs": "git", "commit_id": COMMIT, "requested_revision": "main"},
                "subdirectory": "rack",
            },
            f" @ git+ssh://git@host.example/all.git@{COMMIT}#subdirectory=rack",
        ),
    ],
)
def test_origin_of__each_kind_of_installation__names_the_same_code(tmp_path, record, specifier):
    assert origin_of(installed_with(tmp_path, record)) == Origin(specifier)


def test_origin_of__wheel_was_deleted__is_refused(tmp_path):
    record = {"url": (tmp_path / "my wheel.whl").as_uri(), "archive_info": {}}

    with pytest.raises(ConfigurationError, match=r"my wheel\.whl, which no longer exists"):
        origin_of(installed_with(tmp_path, record))


def test_new__from_a_clone__uses_the_clone_in_place(tmp_path):
    assert run(f"new {tmp_path}/a/b").exit_code == 0

    settings = tomllib.loads((tmp_path / "a/b/pyproject.toml").read_text())
    assert settings["tool"]["uv"]["sources"] == {
        "rackstream": {"path": str(ROOT), "editable": True}
    }


def test_new__cluster_file__is_the_readmes_cluster_without_financing(tmp_path):
    run(f"new {tmp_path}")

    content = tomllib.loads((tmp_path / "cluster.toml").read_text())
    assert content["symbol"] == "MINE"
    assert "loans" not in content
    assert list(cluster_file.read(tmp_path / "cluster.toml", needs_gpus=False).warnings()) == []


def test_new__run_again__restores_what_is_missing(tmp_path):
    run(f"new {tmp_path}")
    (tmp_path / "cluster.toml").unlink()

    assert run(f"new {tmp_path}").exit_code == 0
    assert (tmp_path / "cluster.toml").exists()


@pytest.mark.parametrize("name", ["pyproject.toml", "scripts"])
def test_new__a_file_is_in_the_way__writes_nothing(tmp_path, name):
    (tmp_path / name).write_text("mine")

    result = run(f"new {tmp_path}")

    assert result.exit_code == 1
    assert f"already has its own {name}." in result.output
    assert {file.name: file.read_text() for file in tmp_path.iterdir()} == {name: "mine"}


def test_ape_config__of_a_project__has_the_checkouts_networks_and_compiler():
    written = yaml.safe_load(project_files(Origin("==1"))["ape-config.yaml"])
    checkout = yaml.safe_load((ROOT / "ape-config.yaml").read_text())

    assert {name: written[name] for name in DEFAULTS} == DEFAULTS
    assert written["solidity"].items() <= checkout["solidity"].items()
    compiler = ROOT / "api/rackstream/kit/deployment/solc_package"
    version = written["solidity"]["version"]
    assert json.loads((compiler / "package.json").read_text())["dependencies"] == {"solc": version}
    assert [file.name for file in (compiler / "solcx").iterdir()] == [f"solc-v{version}"]


def test_manual__lines_for_an_existing_project__are_those_of_a_new_one():
    page = (ROOT / "docs/project.md").read_text()
    blocks = dict(re.findall(r"^```(toml|yaml)\n(.*?)^```$", page, re.DOTALL | re.MULTILINE))
    files = project_files(Origin(" @ git+URL"))

    shown = tomllib.loads(blocks["toml"])
    written = tomllib.loads(files["pyproject.toml"])
    assert shown["project"].items() <= written["project"].items()
    assert shown["tool"]["uv"] == written["tool"]["uv"]

    shown = yaml.safe_load(blocks["yaml"])
    written = yaml.safe_load(files["ape-config.yaml"])
    assert shown["solidity"] == written["solidity"]
    assert shown["ethereum"].items() <= written["ethereum"].items()
    assert shown["dependencies"] == [entry | {"version": "1"} for entry in written["dependencies"]]


def test_shipped_files__originals_of_a_project__are_in_the_wheel_and_the_image():
    build = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["hatch"]["build"]
    shipped = build["targets"]["wheel"]["hooks"]["custom"]["shipped"]

    assert set(shipped) == {"pyproject.toml", *COPIED.values()}
    assert {f"!{name}" for name in shipped} <= set((ROOT / ".dockerignore").read_text().split())
