"""Contract releases: finished files never change."""

import hashlib
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from rackstream.chain import contract_releases
from rackstream.chain.contract_releases import UNRELEASED, load, newest_name, path_of, render, save
from rackstream.chain.deployments import MARKET
from rackstream.domain.errors import ConfigurationError, UnknownRelease

# Never edit a line here: deployments are verified, continued and served with these files.
FINISHED = {
    "0.1.0": "613cb12f4796292f4c4cbf5e52072ca581d4afc13386842023b03349dc0c9383",
    "0.2.0": "47f9179685e081947cf8bcf59f0b3ff67375b94d72a43c42da425f6b022d5eff",
    "0.3.0": "ca09a8fb4a4765a292bef194d3bfb9a53de24fe98b8d2159bf140c057df4b140",
    "0.4.0": "e3c89adc2fe2004196e13670e09edc08af3a0f731c0456a033839673f092496d",
    "0.5.0": "2ffa009543307c3947e66b5f4318b233d832561d6698986802c713df8e08a7a5",
    "0.6.0": "b204e5e018943172fff7623d3b77d69775b75d411e1e13c007de34593191d051",
    "0.7.0": "1b69563f7a3baf6394d4424e753465892e37b1be09347c82c91c23bda1eff175",
    "0.8.0": "a68796e61c060ec1834a676895ded20c4fc5e501abe8fb271b818e840544fcbf",
    "0.9.0": "21357283d3ff67019e783edcd0224cb266cf0b842552a74e02bd803a21e26a2c",
    "0.10.0": "3825f063a32f81ad60a79b91e994db08e3ef8286cc29c25e7656a43b526c1f3f",
}


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A copy of the first release and its digest, for a test to add to."""
    source = contract_releases.DIRECTORY
    shutil.copy(source / "0.1.0.json", tmp_path)
    first, *_ = (source / contract_releases.DIGESTS).read_text().splitlines(keepends=True)
    (tmp_path / contract_releases.DIGESTS).write_text(first)
    monkeypatch.setattr(contract_releases, "DIRECTORY", tmp_path)
    load.cache_clear()
    yield tmp_path
    load.cache_clear()


def test_finished__every_release__has_its_original_digest():
    digests = {
        name: hashlib.sha256(path_of(name).read_bytes()).hexdigest()
        for name in contract_releases.finished()
    }
    listed = (contract_releases.DIRECTORY / contract_releases.DIGESTS).read_text()

    assert digests == FINISHED
    assert listed == "".join(f"{digest}  {name}.json\n" for name, digest in digests.items())


def test_load__second_release__has_the_abis_of_the_first():
    first = load("0.1.0").contracts
    second = load("0.2.0").contracts

    assert [name for name in first if first[name].abi != second[name].abi] == []
    assert second.keys() - first.keys() == {"Offering", "Vehicle", "Facility"}


def test_load__third_release__is_the_second_and_a_market_without_roles():
    second = load("0.2.0").contracts
    third = load("0.3.0").contracts

    assert {name: third[name] for name in second} == second
    assert third.keys() - second.keys() == MARKET
    for name in MARKET:
        assert third[name].restricted == {}
        assert third[name].role is None
        assert set(third[name].constructor) <= {"stablecoin", *load("0.1.0").contracts}


def test_load__seventh_release__keeps_every_signature_and_role():
    before = load("0.6.0").contracts
    after = load("0.7.0").contracts

    assert after.keys() == before.keys()
    for name, old in before.items():
        assert [entry for entry in old.abi if entry not in after[name].abi] == []
        assert after[name].restricted == old.restricted
        assert after[name].role == old.role


def test_load__eighth_release__is_the_seventh_and_prepayments_without_roles():
    after = dict(load("0.8.0").contracts)
    added = after.pop("Prepayments")

    assert after == load("0.7.0").contracts
    assert added.restricted == {}
    assert added.role is None


def test_files__in_the_repository__at_most_one_is_unfinished():
    files = {path.stem for path in contract_releases.DIRECTORY.glob("*.json")}

    assert len(files - set(contract_releases.finished())) <= 1


def test_load__first_release__has_every_deployed_contract():
    release = load("0.1.0")

    assert release.name == "0.1.0"
    assert len(release.contracts) == 17
    assert release.contracts["ClusterShare"].constructor[-1] == "ShareExtension"
    assert [one["name"] for one in release.contracts["HolderDesk"].inputs] == ["registry"]
    assert render(release) == path_of("0.1.0").read_text()


@pytest.mark.parametrize("name", ["0.0.9", "../releases/0.1.0", ""])
def test_load__unknown_release__is_refused_with_the_known_ones(name):
    with pytest.raises(UnknownRelease, match=r"0\.1\.0") as caught:
        load(name)

    assert caught.value.value == name


def test_save__next_release__is_in_development_until_its_digest_is_listed(folder):
    path = save(load("0.1.0"), "0.2.0")

    assert path == folder / "0.2.0.json"
    assert newest_name() == "0.2.0"
    assert load("0.2.0").name == UNRELEASED
    assert save(load("0.1.0")) == path

    digest = hashlib.sha256(path.read_bytes()).hexdigest()
    with (folder / contract_releases.DIGESTS).open("a") as digests:
        digests.write(f"{digest}  {path.name}\n")
    load.cache_clear()

    assert load(newest_name()).name == "0.2.0"


@pytest.mark.parametrize("name", [None, "0.1.0"])
def test_save__finished_release__is_refused(folder, name):
    with pytest.raises(ConfigurationError, match="finished and never changes"):
        save(load("0.1.0"), name)

    assert [path.name for path in folder.glob("*.json")] == ["0.1.0.json"]


@pytest.mark.parametrize("name", ["next", "1.2", "../0.2.0", "0.2.0/x"])
def test_save__invalid_name__is_refused(folder, name):
    with pytest.raises(ConfigurationError, match="is not a valid release name"):
        save(load("0.1.0"), name)

    assert [path.name for path in folder.glob("*.json")] == ["0.1.0.json"]


@pytest.mark.usefixtures("folder")
def test_save__second_release_in_development__is_refused():
    save(load("0.1.0"), "0.2.0")

    with pytest.raises(ConfigurationError, match=r"0\.2\.0 is in development"):
        save(load("0.1.0"), "0.3.0")
