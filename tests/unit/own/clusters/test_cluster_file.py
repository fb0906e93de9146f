"""cluster_file.py: a cluster's file, and what is wrong with it by field and value."""

import hashlib
import json
import tomllib
from pathlib import Path

import pytest
from click.testing import CliRunner

from rackstream.domain.errors import Incoherent, InvalidInput, Malformed
from rackstream.domain.signing.codec import to_address
from rackstream.domain.signing.hashing import hash_leaf
from rackstream.domain.signing.merkle import MerkleTree
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import ClusterId
from rackstream.own.clusters import cluster_file, gpu_models
from rackstream.own.clusters.commands import cluster as cluster_noun
from tests.support.contracts.scenario import default_spec

TOML = """
name = "Rackstream Node 1"
symbol = "RACK1"
issuer = "0x70997970c51812dc3a010c7d01b50e0d17dc79c8"
authorisedShares = "1,000,000.5"
[spec]
gpuModel = "H100-SXM5-80GB"
region = "eu-north-1"
gpuSetRoot = "0x1111111111111111111111111111111111111111111111111111111111111111"
documentsRoot = "0x2222222222222222222222222222222222222222222222222222222222222222"
gpuCount = 8
gpuMaxPowerWatts = 700
gpuIdlePowerWatts = 90
pueBps = 13000
tariffUsd6PerKwh = 92900
contractedRateUsd6PerGpuHour = 250000
reserveShareBps = 1000
depreciationLifeSeconds = 157680000
pricePaidUsd6 = "300000000000"
reserveTargetUsd6 = 60000000000
"""

GPUS = GpuSet(
    ClusterId(1),
    [GpuRecord(f"GPU-{i}", to_address(bytes([i] * 20)), 1_000, 9_000, 1_000) for i in (1, 2, 3)],
)


@pytest.fixture
def path(tmp_path: Path) -> Path:
    path = tmp_path / "cluster.toml"
    path.write_text(TOML)
    return path


def test_read__toml_file__has_the_contracts_fields(path):
    cluster = cluster_file.read(path)

    assert cluster.spec == default_spec()
    assert list(cluster.spec) == list(default_spec())
    assert cluster.name == "Rackstream Node 1"
    assert cluster.symbol == "RACK1"
    assert cluster.issuer == "0x70997970C51812dc3A010C7d01b50e0d17dc79C8"
    assert cluster.authorised_shares == 1_000_000_500_000
    assert cluster.gpus is None


PEOPLES_UNITS = """
maxPower = "0.7 kW"
idlePower = "90 W"
pue = 1.3
tariff = "$0.0929/kWh"
contractedRate = "$0.25 / GPU-hour"
reserveShare = "10 %"
life = "5 years"
pricePaid = "$300,000"
reserveTarget = 60000
"""


def test_read__dollars_percent_and_years__equal_the_keys_with_integer_units(path, tmp_path):
    other = tmp_path / "other.toml"
    other.write_text(TOML.partition("gpuMaxPowerWatts")[0] + PEOPLES_UNITS)

    assert cluster_file.read(other) == cluster_file.read(path)
    assert cluster_file.read(path, ["tariff=$92.90/MWh", "life=60 months"]).spec == default_spec()


def test_read__several_mistakes__names_each_once(path):
    changes = ["pue=13", "reserveShare=10", "life=5", "idlePower=800 W", "symbol=", "tarif=1"]

    with pytest.raises(InvalidInput) as caught:
        cluster_file.read(path, changes)

    assert str(caught.value).splitlines() == [
        f"{path} has 6 problems:",
        "  - unknown key 'tarif' in the cluster's file: did you mean 'tariff'?",
        "  - symbol is '', expected a text that is not empty",
        "  - pue is 13, but must be between 1 and 3",
        """  - reserveShare is '10', expected a value such as "10%\"""",
        """  - life is '5', expected a value such as "5 years\"""",
        "  - idlePower is 800 W, but must be between 0 W and 700 W",
    ]


def test_describe__stated_prices__says_what_a_share_would_earn(path):
    path.write_text(TOML + '[forecast]\nprice = "$2/GPU-hour"\nutilisation = "50%"')

    cluster = cluster_file.read(path, ["authorisedShares=1000", "pricePaid=$300,000"])

    *_, heading, flat_rents, _, _, caveat = cluster.describe()

    # Five years of 70,080 GPU-hours at $1.00 less 395 W × 1.3 × $0.0929 and $0.25, for $300,000.
    assert heading.startswith("At $300.00 per share, with 50% of the GPU-hours sold at $2.00 today")
    assert flat_rents == "  Rents stay flat: $820 back, −6.7% a year, never paid back."
    assert "the issuer’s forecast" in caveat


@pytest.mark.parametrize("name", [*gpu_models.KNOWN_NAMES, "Unheard-of 9000"])
def test_template__any_gpu_model__is_valid_without_warnings(name, tmp_path):
    printed = CliRunner().invoke(cluster_noun, ["template", "--gpu", name, "--offering"]).output
    (tmp_path / "prospectus.pdf").write_text("terms")
    (tmp_path / "c.toml").write_text(
        printed[printed.index("name =") :].replace("0x…", "0x" + "1" * 40)
    )

    checked = CliRunner().invoke(cluster_noun, ["check", str(tmp_path / "c.toml")])

    assert checked.exit_code == 0, checked.output
    assert f"8 × {name}, bought" in checked.output
    assert "warning" not in checked.output


def test_read__json_file__is_the_same(path, tmp_path):
    other = tmp_path / "cluster.json"
    other.write_text(json.dumps(tomllib.loads(TOML)))

    assert cluster_file.read(other) == cluster_file.read(path)


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
@pytest.mark.parametrize("name", ["cluster.TOML", "cluster.Json"])
def test_read__file_saved_on_windows__is_the_same(path, tmp_path, encoding, name):
    text = TOML if name.endswith("TOML") else json.dumps(tomllib.loads(TOML))
    (tmp_path / name).write_text(text, encoding)

    assert cluster_file.read(tmp_path / name) == cluster_file.read(path)


def test_read__changes__replace_fields_of_the_spec_and_of_the_file(path):
    cluster = cluster_file.read(path, ["pueBps=15000", "symbol=RACK2"])

    assert cluster.spec["pueBps"] == 15_000
    assert cluster.symbol == "RACK2"


def test_read__no_file__takes_all_from_the_changes():
    spec = default_spec()
    words = {field: f"0x{spec[field].hex()}" for field in cluster_file.ROOT_FIELDS}
    texts = {"gpuModel": "H100-SXM5-80GB", "region": "eu-north-1"}
    changes = [f"{field}={value}" for field, value in {**spec, **words, **texts}.items()]

    cluster = cluster_file.read(None, [*changes, "name=N", "symbol=S", "authorisedShares=10"])

    assert cluster.spec == spec


def test_read__gpu_manifest__gives_root_and_count(path, tmp_path):
    """The file's own GPU count of 8 wins. Without that line, the manifest's count is used."""
    (tmp_path / "gpus.json").write_text(GPUS.to_manifest())
    text = TOML.replace("[spec]", 'gpuManifest = "gpus.json"\n[spec]')
    path.write_text("\n".join(line for line in text.splitlines() if "gpuSetRoot" not in line))

    cluster = cluster_file.read(path)

    assert cluster.spec["gpuSetRoot"] == GPUS.root
    # The file names a count itself: GPUs in service at once can be fewer than the set over time.
    assert cluster.spec["gpuCount"] == 8
    assert cluster.gpus == GPUS

    without_count = [line for line in path.read_text().splitlines() if "gpuCount" not in line]
    path.write_text("\n".join(without_count))
    assert cluster_file.read(path).spec["gpuCount"] == len(GPUS)


def test_read__manifest_of_another_root__is_refused(path, tmp_path):
    (tmp_path / "gpus.json").write_text(GPUS.to_manifest())

    with pytest.raises(Incoherent, match="but the manifest's root is"):
        cluster_file.read(path, ["gpuManifest=gpus.json"])


def test_read__documents__give_the_root_of_their_digests(path, tmp_path):
    contents = {"title.pdf": b"title", "insurance.pdf": b"insurance"}
    for name, content in contents.items():
        (tmp_path / name).write_bytes(content)
    path.write_text(TOML.replace("[spec]", 'documents = ["title.pdf", "insurance.pdf"]\n[spec]'))

    cluster = cluster_file.read(path)

    digests = [hashlib.sha256(content).digest() for content in contents.values()]
    assert cluster.spec["documentsRoot"] == MerkleTree(map(hash_leaf, digests)).root


@pytest.mark.parametrize(
    ("change", "message"),
    [
        ("gpuCount=eight", "gpuCount is 'eight', expected an integer"),
        ("gpuModel=" + "x" * 32, "takes 32 bytes, but at most 31 fit"),
        ("tariff=$0.09/GPU-hour", 'expected a value such as "$0.0929/kWh"'),
        ("tariff=$0,093/kWh", "the comma is ambiguous"),
        ("reserveShare=10.005%", "expected a multiple of 0.01%"),
        ("pricePaid=$300k", 'expected a value such as "$300,000.00"'),
        ("maxPower=$700", 'expected a value such as "700 W"'),
        ("region=Zürich", "printable ASCII"),
        ("gpuModel=", "gpuModel is '', expected a non-empty string"),
        ("gpuSetRoot=0x12", "gpuSetRoot is '0x12', expected 0x and 64 hex digits"),
        ("authorisedShares=0.0000001", "at most six decimals"),
        ("authorisedShares=2,75", "authorisedShares is '2,75', expected 2.75 or 275"),
        ("name= ", "name is ' ', expected a text"),
        ("issuer=0x12", "issuer is '0x12', expected an address"),
        ("gpuCuont=8", "'gpuCuont' in the cluster's file: did you mean 'gpuCount'?"),
        ("gpuCount", "change is 'gpuCount', expected FIELD=VALUE"),
        ("gpuManifest=none.json", "No such file"),
    ],
)
def test_read__bad_value__is_named(path, change, message):
    with pytest.raises(InvalidInput) as caught:
        cluster_file.read(path, [change])

    assert message in str(caught.value)


def test_read__missing_field__is_named(path):
    path.write_text("\n".join(line for line in TOML.splitlines() if "pueBps" not in line))

    with pytest.raises(Malformed, match="pue is not set"):
        cluster_file.read(path)


@pytest.mark.parametrize("text", ["= 1", "[spec"])
def test_read__no_toml__is_refused(path, text):
    path.write_text(text)

    with pytest.raises(Malformed, match="valid TOML"):
        cluster_file.read(path)


def test_read__bad_manifest__is_named(path, tmp_path):
    (tmp_path / "gpus.json").write_text('{"clusterId": 1, "gpus": [{}]}')

    with pytest.raises(Malformed, match="uuid"):
        cluster_file.read(path, ["gpuManifest=gpus.json"])


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ('documents = "title.pdf"' + TOML, "documents is 'title.pdf', expected a list of file"),
        ("documents = [1]" + TOML, "expected a list of file names"),
        ('documents = ["a\\u0000"]' + TOML, "must be readable"),
        ("gpuManifest = []" + TOML, "gpuManifest is [], expected a text"),
        (TOML + "documents = []", "documents is in [spec]: move it above all sections"),
        (TOML + "pue = 1.3", "pue and pueBps are two names for one setting: keep only pue"),
        ("pueBps = 1" + TOML, "pueBps belongs in [spec]"),
        (TOML + "pue_bps = 1", "unknown key 'pue_bps' in [spec]: did you mean 'pueBps'?"),
        ("a = " + "[" * 2_000 + "]" * 2_000, "at most 32 levels"),
        ('{"spec": {"pueBps": 13000, "pueBps": 15000}}', "key 'pueBps' occurs 2 times"),
    ],
    ids=range(10),
)
def test_read__wrong_structure__names_the_cause(path, text, message):
    path.write_text(text)

    with pytest.raises(InvalidInput) as caught:
        cluster_file.read(path)

    assert message in str(caught.value)


def test_read__documents_null__is_no_documents(path, tmp_path):
    other = tmp_path / "cluster.json"
    other.write_text(json.dumps(tomllib.loads(TOML) | {"documents": None}))

    assert cluster_file.read(other) == cluster_file.read(path)


@pytest.mark.parametrize(
    ("change", "warnings"),
    [
        ("symbol=ELEVENCHARS", []),
        (
            "symbol=TWELVE_CHARS",
            [
                "the symbol 'TWELVE_CHARS' has 12 characters: MetaMask does not add a token with"
                " more than 11"
            ],
        ),
        (
            "contractedRateUsd6PerGpuHour=1",
            [
                "contractedRate is $0.000001/GPU-hour;"
                " the usual range is $0.005/GPU-hour to $5.00/GPU-hour"
            ],
        ),
        (
            "pricePaidUsd6=300000",
            [
                "pricePaid is $0.30, or $0.0375 per GPU;"
                " the usual range is $100.00 to $200,000.00 per GPU"
            ],
        ),
        ("reserveTargetUsd6=60000", ["reserveTarget is $0.06, for hardware that cost $300,000.00"]),
        ("symbol==1+1", ["spreadsheets take the symbol '=1+1' for a formula"]),
        ("name=@Home", ["spreadsheets take the name '@Home' for a formula"]),
        ("symbol=RACK ", ["the symbol 'RACK ' has invisible characters"]),
    ],
)
def test_warnings__implausible_value__names_the_problem(path, change, warnings):
    assert list(cluster_file.read(path, [change]).warnings()) == warnings
