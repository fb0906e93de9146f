"""Nodes of an operator's own cluster, and the backups and keys of every role."""

import re
import shutil
from contextlib import chdir
from pathlib import Path

import pytest
from ape import chain

from rackstream.host.machine import config, hardware, serve
from rackstream.host.machine.keystores import ensure_key, newest_of
from rackstream.kit.cli.accounts import address_in
from tests.support.cli.hosting import edit, run
from tests.support.deployments.record import Record
from tests.support.features.owners import days_later

JOINING = "--platform ../deployments --reporter http://127.0.0.1:1"
NODE = f"--as node --cluster 1 {JOINING}"


@pytest.fixture
def init_machine(path, deployer, monkeypatch):
    """Takes the first machine live. Sets up another one in a subfolder."""
    monkeypatch.setenv("XDG_DATA_HOME", str(path.parent))
    deployer.transfer(ensure_key(path.with_name("keys"), "owner"), 10**19)
    run_ok("apply")

    def init_machine(name, gpus, role=NODE, model="RTX 4090"):
        async def find(_):
            return hardware.Hardware(gpus, {"source": "nvml"}).with_models(
                dict.fromkeys(gpus, model)
            )

        monkeypatch.setattr(hardware, "find", find)
        run_ok(f"init --rpc-url {chain.provider.http_uri} {role}", name)
        return config.read(Path(name, path.name))

    return init_machine


def run_ok(line, folder="."):
    Path(folder).mkdir(exist_ok=True)
    with chdir(folder):
        result = run(line)
    assert result.exit_code == 0, result.output
    return result.output


def registered_agents(path):
    """The agent of each GPU in the manifest, which must be the newest one on chain."""
    file = config.read(path)
    spec, _ = Record(file.records).read(lambda platform: platform.registry.spec_at(1, 2**32 - 1))
    assert spec.gpu_set_root == file.gpus.root
    assert spec.gpu_count == len(file.gpus)
    return {gpu.uuid: gpu.agent for gpu in file.gpus}


def test_apply__nodes_added_reinstalled_swapped_and_removed__merges_the_changes(init_machine, path):
    gpus = {"two": "GPU-b", "three": "GPU-c", "reinstalled": "GPU-b", "swapped": "GPU-d"}
    agents = {name: init_machine(name, [gpu]).gpus.gpus[0].agent for name, gpu in gpus.items()}
    first = registered_agents(path)

    # Two nodes join, one after the other.
    assert "pricePaid" in run_ok("apply --add-gpus two/gpus.json")
    assert "notice period restarts" in run_ok("apply --add-gpus three/gpus.json")
    assert registered_agents(path) == first | {"GPU-b": agents["two"], "GPU-c": agents["three"]}

    # GPU-b's node has a new agent, and GPU-c's node is swapped. Repeating the command is harmless.
    remedy = f"apply --replace-node {agents['two']} reinstalled/gpus.json"
    assert remedy in run("apply --add-gpus reinstalled/gpus.json").output
    for _ in range(2):
        run_ok(f"{remedy} --replace-node GPU-c swapped/gpus.json")
    assert registered_agents(path) == first | {
        "GPU-b": agents["reinstalled"],
        "GPU-d": agents["swapped"],
    }

    # One node leaves. The other gets a new GPU, which its own list does not have.
    run_ok("apply --remove-node GPU-b --replace-gpu GPU-d GPU-e")
    assert registered_agents(path) == first | {"GPU-e": agents["swapped"]}
    assert "outdated" in run_ok("apply --add-gpus swapped/gpus.json --dry-run")


@pytest.fixture
def agents_of_b_and_c(init_machine):
    """Two nodes of two GPUs each are in force. Returns their agents."""
    files = init_machine("b", ["GPU-b1", "GPU-b2"]), init_machine("c", ["GPU-c1", "GPU-c2"])
    run_ok("apply --add-gpus b/gpus.json --add-gpus c/gpus.json")
    days_later(8)
    return [file.gpus.gpus[0].agent for file in files]


def spec_view_output():
    return run_ok("cluster spec view 1")


def test_apply__gpu_dies_while_a_node_waits__repairs_first_and_adds_the_node_later(
    init_machine, path
):
    init_machine("two", gpus=["GPU-b"])
    run_ok("apply --add-gpus two/gpus.json")
    # The new node has waited six of its seven days of notice.
    days_later(6)

    output = run_ok("apply --replace-gpu GPU-a GPU-z")

    assert "notice period restarts" in output
    assert "Leaving: GPU-a" in output
    assert "gpuCount" not in spec_view_output()
    assert "Transaction" not in run_ok("apply")
    # Once the repair is in force, `apply` schedules the new node again.
    days_later(1)
    assert "made way for a repair" in run("status").output
    assert "Joining: GPU-b (RTX 4090)" in run_ok("apply")
    assert registered_agents(path).keys() == {"GPU-z", "GPU-b"}
    assert "made way for a repair" not in run("status").output


def test_apply__price_lowered_while_a_removal_is_pending__schedules_the_price_afterwards(
    agents_of_b_and_c, path
):
    run_ok("apply --remove-node GPU-c1")
    edit(path, 'pricePaid = "$2,500"', 'pricePaid = "$2,000"')

    assert "Run `rackstream apply` again after" in run_ok("apply")

    days_later(1)
    run_ok("apply")
    assert "pricePaid" in spec_view_output()


@pytest.mark.parametrize(
    "commands",
    [
        ["--replace-gpu GPU-b2 GPU-c2", "--replace-gpu GPU-c2 GPU-b2"],
        ["--replace-gpu GPU-b2 GPU-c2 --replace-gpu GPU-c2 GPU-b2"],
        ["--replace-node GPU-b1 b/gpus.json --replace-node GPU-c1 c/gpus.json"] * 2,
    ],
)
def test_apply__two_gpus_trade_machines__each_obvious_command_does_it(
    agents_of_b_and_c, path, commands
):
    run_ok("apply --replace-gpu GPU-b2 GPU-c2", folder="b")
    run_ok("apply --replace-gpu GPU-c2 GPU-b2", folder="c")

    for options in commands:
        assert "warning" not in run_ok(f"apply {options}")

    assert [registered_agents(path)[gpu] for gpu in ("GPU-c2", "GPU-b2")] == agents_of_b_and_c


def test_apply__node_of_another_model__warns_and_names_it(init_machine):
    init_machine("two", gpus=["GPU-b"], model="NVIDIA T4")

    assert "these GPUs are NVIDIA T4: GPU-b" in run_ok("apply --add-gpus two/gpus.json")


@pytest.mark.parametrize("is_restored", [True, False], ids=["restored", "copied"])
def test_apply__outdated_gpu_list_and_no_reporter__is_refused_without_keep_gpus(
    agents_of_b_and_c, path, is_restored
):
    run_ok("backup ../old.tar")
    old = path.parent.with_name(f"{path.parent.name}-old")
    if is_restored:
        run_ok(f"restore ../old.tar --password-file {path.parent}/keys/backup.password", folder=old)
    else:
        shutil.copytree(path.parent, old)

    # Node b gets a new agent, which the old folder does not know.
    run_ok("key replace agent", folder="b")
    run_ok("apply --replace-node GPU-b1 b/gpus.json")
    repaired = registered_agents(path)

    with chdir(old):
        results = [run(f"{line} --yes") for line in ("apply", "key replace agent")]

    assert all("--keep-gpus" in result.output and result.exit_code for result in results)
    assert registered_agents(path) == repaired

    # With the flag, the outdated list wins and brings back b's first agent.
    days_later(1)
    run_ok("apply --keep-gpus", folder=old)
    assert registered_agents(old / path.name)["GPU-b1"] == agents_of_b_and_c[0]


@pytest.mark.parametrize("earlier_replacements", [0, 1])
def test_apply__restored_after_a_replacement__the_named_command_registers_a_new_key(
    init_machine, path, earlier_replacements
):
    for _ in range(earlier_replacements):
        run_ok("key replace agent")
    run_ok("backup old.tar")
    run_ok("key replace agent")
    old_keys = set(map(address_in, Path("keys").rglob("agent*.json")))
    days_later(1)
    run_ok("restore ../old.tar --password-file ../keys/backup.password", folder="new")

    with chdir("new"):
        run_ok(re.search("`rackstream (.*?)`", run("apply").output)[1])
        run_ok("apply")

    key = address_in(newest_of(Path("new/keys"), "agent"))
    assert key not in old_keys
    assert registered_agents(Path("new", path.name)) == {"GPU-a": key}


def test_apply__issuer_has_hired_another_operator__still_changes_the_terms(
    init_machine, path, operator
):
    owner = ensure_key(path.with_name("keys"), "owner")
    run_ok(f"cluster appoint 1 --power operator --who {operator.address}")
    run_ok(f"cluster dismiss-operator 1 --who {owner}")
    edit(path, 'pricePaid = "$2,500"', 'pricePaid = "$2,000"')

    assert f"{operator.address} operates cluster 1" in run_ok("apply")
    assert "pricePaid" in spec_view_output()


def test_serve__node_added_before_the_first_start__also_submits_the_list_in_force(
    init_machine, path, monkeypatch
):
    in_force = config.read(path).gpus.root
    init_machine("two", gpus=["GPU-b"])
    run_ok("apply --add-gpus two/gpus.json")
    file = config.read(path)
    # The list in force must also survive a backup and restore.
    run_ok("backup old.tar")
    shutil.rmtree(file.data)
    run_ok("restore old.tar --yes")
    assert file.data.stat().st_mode & 0o066 == 0, "others can neither list nor change it"
    roots = []
    monkeypatch.setattr(serve.gpu_manifests, "submit", lambda _, gpus, __: roots.append(gpus.root))

    serve._submit_locally(file, "the reporter")

    assert roots == [file.gpus.root, in_force]


def test_apply__refused_or_declined__changes_no_file(init_machine, path):
    init_machine("two", gpus=["GPU-b"])
    before = path.with_name("gpus.json").read_bytes()
    assert run("apply --add-gpus two/gpus.json", answer="n").exit_code == 1
    run_ok("cluster spec schedule 1 --set tariff=0.5")

    for options, words in {
        "--add-gpus two/gpus.json": "already has a specification change",
        "--replace-node GPU-x two/gpus.json": "has no node GPU-x",
        "--replace-node GPU-a two/gpus.json": "all GPUs of this machine",
        "--replace-gpu GPU-x GPU-y": "not in the manifest",
        "--remove-gpu GPU-a": "at least one",
    }.items():
        assert words in run(f"apply {options}").output
    assert path.with_name("gpus.json").read_bytes() == before


def test_dismiss_operator__run_twice__revokes_the_role_and_then_sends_nothing(init_machine, path):
    line = f"cluster dismiss-operator 1 --who {ensure_key(path.with_name('keys'), 'owner')}"
    assert "no longer the operator" in run_ok(line)
    assert "nothing sent" in run_ok(line)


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
def test_restore_and_replace__any_role__keep_and_then_change_its_keys(
    init_machine, deployer, role, key
):
    def keys_in(folder):
        return {file.name: address_in(file) for file in Path(folder).glob("keys/*.json")}

    file = init_machine("old", ["GPU-b"], role)
    if not file.is_node:
        deployer.transfer(ensure_key(file.keys, "owner"), 10**19)
    if key == "reporter":
        owner = ensure_key(file.keys, "owner")
        run_ok(f"dev mint --to {owner} --dollars 100000 --account keys/owner.json")
    run_ok("apply", folder="old")
    run_ok("backup ../old.tar", folder="old")
    restore = f"restore {Path('old.tar').resolve()} --password-file {file.keys}/backup.password"

    assert "in an empty folder" in run(restore).output
    run_ok(restore, folder="new")
    assert keys_in("new") == keys_in("old")

    run_ok(f"key replace {key}", folder="new")
    replaced = address_in(newest_of(Path("new/keys"), key))
    assert replaced not in keys_in("old").values()

    # Restoring again does not bring the old key back.
    run_ok(restore, folder="new")
    assert address_in(newest_of(Path("new/keys"), key)) == replaced
