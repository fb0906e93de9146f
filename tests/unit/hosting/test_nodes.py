"""Nodes of an operator's own cluster, and the backups and keys of every role."""

import shutil
from contextlib import chdir
from pathlib import Path

import pytest
from ape import chain

from rackstream.hosting import config, hardware, serve
from rackstream.hosting.keystores import ensure_key, newest_of
from rackstream.kit.cli.accounts import address_in
from tests.support.cli.hosting import edit, run
from tests.support.deployments.record import Record
from tests.support.features.owners import days_later

JOINING = "--platform ../deployments --reporter http://127.0.0.1:1"
NODE = f"--as node --cluster 1 {JOINING}"


@pytest.fixture
def install(path, deployer, monkeypatch):
    """Takes the first machine live. Sets up another one in a subfolder."""
    monkeypatch.setenv("XDG_DATA_HOME", str(path.parent))
    deployer.transfer(ensure_key(path.with_name("keys"), "owner"), 10**19)
    ok("apply")

    def install(name, gpus, role=NODE, model="RTX 4090"):
        async def find(_):
            return hardware.Hardware(gpus, {"source": "nvml"}).with_models(
                dict.fromkeys(gpus, model)
            )

        monkeypatch.setattr(hardware, "find", find)
        ok(f"init --rpc-url {chain.provider.http_uri} {role}", name)
        return config.read(Path(name, path.name))

    return install


def ok(line, folder="."):
    Path(folder).mkdir(exist_ok=True)
    with chdir(folder):
        result = run(line)
    assert result.exit_code == 0, result.output
    return result.output


def registered(path):
    """The agent of each GPU in the manifest, which must be the newest one on chain."""
    file = config.read(path)
    spec, _ = Record(file.records).read(lambda platform: platform.registry.spec_at(1, 2**32 - 1))
    assert spec.gpu_set_root == file.gpus.root
    assert spec.gpu_count == len(file.gpus)
    return {gpu.uuid: gpu.agent for gpu in file.gpus}


def test_apply__nodes_added_reinstalled_swapped_and_removed__merges_the_changes(install, path):
    gpus = {"two": "GPU-b", "three": "GPU-c", "reinstalled": "GPU-b", "swapped": "GPU-d"}
    agents = {name: install(name, [gpu]).gpus.gpus[0].agent for name, gpu in gpus.items()}
    first = registered(path)

    assert "pricePaid" in ok("apply --add-gpus two/gpus.json")
    assert "notice period restarts" in ok("apply --add-gpus three/gpus.json")
    assert registered(path) == first | {"GPU-b": agents["two"], "GPU-c": agents["three"]}

    remedy = f"apply --replace-node {agents['two']} reinstalled/gpus.json"
    assert remedy in run("apply --add-gpus reinstalled/gpus.json").output
    for _ in range(2):
        ok(f"{remedy} --replace-node GPU-c swapped/gpus.json")
    assert registered(path) == first | {"GPU-b": agents["reinstalled"], "GPU-d": agents["swapped"]}

    ok("apply --remove-node GPU-b --replace-gpu GPU-d GPU-e")
    assert registered(path) == first | {"GPU-e": agents["swapped"]}
    assert "outdated" in ok("apply --add-gpus swapped/gpus.json --dry-run")


@pytest.fixture
def two_nodes(install):
    """Two nodes of two GPUs each are in force. Returns their agents."""
    files = install("b", ["GPU-b1", "GPU-b2"]), install("c", ["GPU-c1", "GPU-c2"])
    ok("apply --add-gpus b/gpus.json --add-gpus c/gpus.json")
    days_later(8)
    return [file.gpus.gpus[0].agent for file in files]


def scheduled():
    return ok("cluster spec view 1")


def test_apply__gpu_dies_while_a_node_waits__repairs_first_and_adds_the_node_later(install, path):
    install("two", ["GPU-b"])
    ok("apply --add-gpus two/gpus.json")
    days_later(6)

    said = ok("apply --replace-gpu GPU-a GPU-z")

    assert "notice period restarts" in said
    assert "Leaving: GPU-a" in said
    assert "gpuCount" not in scheduled()
    assert "Transaction" not in ok("apply")
    days_later(1)
    assert "made way for a repair" in run("status").output
    assert "Joining: GPU-b (RTX 4090)" in ok("apply")
    assert registered(path).keys() == {"GPU-z", "GPU-b"}
    assert "made way for a repair" not in run("status").output


def test_apply__price_lowered_while_a_removal_is_pending__schedules_the_price_afterwards(
    two_nodes, path
):
    ok("apply --remove-node GPU-c1")
    edit(path, 'pricePaid = "$2,500"', 'pricePaid = "$2,000"')

    assert "Run `rackstream apply` again after" in ok("apply")

    days_later(1)
    ok("apply")
    assert "pricePaid" in scheduled()


@pytest.mark.parametrize(
    "commands",
    [
        ["--replace-gpu GPU-b2 GPU-c2", "--replace-gpu GPU-c2 GPU-b2"],
        ["--replace-gpu GPU-b2 GPU-c2 --replace-gpu GPU-c2 GPU-b2"],
        ["--replace-node GPU-b1 b/gpus.json --replace-node GPU-c1 c/gpus.json"] * 2,
    ],
)
def test_apply__two_gpus_trade_machines__each_obvious_command_does_it(two_nodes, path, commands):
    ok("apply --replace-gpu GPU-b2 GPU-c2", "b")
    ok("apply --replace-gpu GPU-c2 GPU-b2", "c")

    for options in commands:
        assert "warning" not in ok(f"apply {options}")

    assert [registered(path)[gpu] for gpu in ("GPU-c2", "GPU-b2")] == two_nodes


def test_apply__node_of_another_model__warns_and_names_it(install):
    install("two", ["GPU-b"], model="NVIDIA T4")

    assert "these GPUs are NVIDIA T4: GPU-b" in ok("apply --add-gpus two/gpus.json")


@pytest.mark.parametrize("is_restored", [True, False], ids=["restored", "copied"])
def test_apply__outdated_gpu_list_and_no_reporter__is_refused_without_keep_gpus(
    two_nodes, path, is_restored
):
    ok("backup ../old.tar")
    old = path.parent.with_name(f"{path.parent.name}-old")
    if is_restored:
        ok(f"restore ../old.tar --password-file {path.parent}/keys/backup.password", old)
    else:
        shutil.copytree(path.parent, old)
    ok("key replace agent", "b")
    ok("apply --replace-node GPU-b1 b/gpus.json")
    repaired = registered(path)

    with chdir(old):
        results = [run(f"{line} --yes") for line in ("apply", "key replace agent")]

    assert all("--keep-gpus" in result.output and result.exit_code for result in results)
    assert registered(path) == repaired
    days_later(1)
    ok("apply --keep-gpus", old)
    assert registered(old / path.name)["GPU-b1"] == two_nodes[0]


def test_apply__issuer_has_hired_another_operator__still_changes_the_terms(install, path, operator):
    owner = ensure_key(path.with_name("keys"), "owner")
    ok(f"cluster appoint 1 --power operator --who {operator.address}")
    ok(f"cluster dismiss-operator 1 --who {owner}")
    edit(path, 'pricePaid = "$2,500"', 'pricePaid = "$2,000"')

    assert f"{operator.address} operates cluster 1" in ok("apply")
    assert "pricePaid" in scheduled()


def test_serve__node_added_before_the_first_start__also_submits_the_list_in_force(
    install, path, monkeypatch
):
    in_force = config.read(path).gpus.root
    install("two", ["GPU-b"])
    ok("apply --add-gpus two/gpus.json")
    file = config.read(path)
    ok("backup old.tar")
    shutil.rmtree(file.data)
    ok("restore old.tar --yes")
    assert file.data.stat().st_mode & 0o066 == 0, "others can neither list nor change it"
    roots = []
    monkeypatch.setattr(serve.gpu_manifests, "submit", lambda _, gpus, __: roots.append(gpus.root))

    serve._submit_locally(file, "the reporter")

    assert roots == [file.gpus.root, in_force]


def test_apply__refused_or_declined__changes_no_file(install, path):
    install("two", ["GPU-b"])
    before = path.with_name("gpus.json").read_bytes()
    assert run("apply --add-gpus two/gpus.json", answer="n").exit_code == 1
    ok("cluster spec schedule 1 --set tariff=0.5")

    for options, words in {
        "--add-gpus two/gpus.json": "already has a specification change",
        "--replace-node GPU-x two/gpus.json": "has no node GPU-x",
        "--replace-node GPU-a two/gpus.json": "all GPUs of this machine",
        "--replace-gpu GPU-x GPU-y": "not in the manifest",
        "--remove-gpu GPU-a": "at least one",
    }.items():
        assert words in run(f"apply {options}").output
    assert path.with_name("gpus.json").read_bytes() == before


def test_dismiss_operator__run_twice__revokes_the_role_and_then_sends_nothing(install, path):
    line = f"cluster dismiss-operator 1 --who {ensure_key(path.with_name('keys'), 'owner')}"
    assert "no longer an operator" in ok(line)
    assert "nothing sent" in ok(line)


@pytest.mark.parametrize(
    ("role", "key"),
    [
        (NODE, "agent"),
        ("--as operator", "agent"),
        ("--as founder --url https://invest.example", "keeper"),
        (f"--as reporter --url https://reporter.example {JOINING}", "reporter"),
    ],
    ids=["node", "operator", "founder", "reporter"],
)
def test_restore_and_replace__any_role__keep_and_then_change_its_keys(install, deployer, role, key):
    def keys_in(folder):
        return {file.name: address_in(file) for file in Path(folder).glob("keys/*.json")}

    file = install("old", ["GPU-b"], role)
    if not file.is_node:
        deployer.transfer(ensure_key(file.keys, "owner"), 10**19)
    if key == "reporter":
        owner = ensure_key(file.keys, "owner")
        ok(f"dev mint --to {owner} --dollars 100000 --account keys/owner.json")
    ok("apply", "old")
    ok("backup ../old.tar", "old")
    restore = f"restore {Path('old.tar').resolve()} --password-file {file.keys}/backup.password"

    assert "in an empty folder" in run(restore).output
    ok(restore, "new")
    assert keys_in("new") == keys_in("old")

    ok(f"key replace {key}", "new")
    replaced = address_in(newest_of(Path("new/keys"), key))
    assert replaced not in keys_in("old").values()
    ok(restore, "new")
    assert address_in(newest_of(Path("new/keys"), key)) == replaced
