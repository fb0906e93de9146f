"""Root's commands on an ordinary user's machine, and files that are closed to that user.

tests/chaos/test_drill.py runs root's commands beside that user's `serve`.
"""

import codecs
import os
import shlex
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest

from rackstream.base.files import ownership
from rackstream.base.files.atomic import write_atomically
from rackstream.chain.record import directory
from rackstream.domain.errors import RackstreamError
from rackstream.host.machine import config, permissions, programs
from rackstream.host.machine.checks import damage
from rackstream.host.machine.keystores import ensure_key
from rackstream.kit.service.preflight.findings import Verdict
from tests.support.cli.hosting import run
from tests.support.operating.ordinary_user import IS_ROOT, NOBODY, hand_over, not_the_users

needs_root = pytest.mark.skipif(not IS_ROOT, reason="only root can act for another user")

USER = ownership.Owner(NOBODY, NOBODY)


@pytest.fixture
def folder(path, deployer, tmp_path_factory, monkeypatch):
    """The folder of a machine whose owner has ETH. Root's profiles are elsewhere."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path_factory.mktemp("profiles")))
    deployer.transfer(ensure_key(path.with_name("keys"), "owner"), 10**19)
    return path.parent


@contextmanager
def as_ordinary_user():
    if IS_ROOT:
        # The user may be unable to read Python's own modules.
        codecs.lookup("utf-8-sig")
        os.seteuid(NOBODY)
    try:
        yield
    finally:
        if IS_ROOT:
            os.seteuid(0)


def error_of(path, action):
    with as_ordinary_user(), pytest.raises(RackstreamError) as raised, damage.naming_remedies(path):
        action()
    return raised.value.message


@needs_root
def test_commands__run_by_root__leave_everything_to_the_user(folder, tmp_path_factory):
    hand_over(folder)
    elsewhere = tmp_path_factory.mktemp("disk") / "new"

    for line in (
        "apply --yes",
        "backup",
        f"backup {elsewhere}/old.tar",
        "apply --yes --replace-gpu GPU-a GPU-b",
        "key replace keeper --yes",
        f"restore {elsewhere}/old.tar --yes",
    ):
        result = run(line)
        assert result.exit_code == 0, result.output
        assert not_the_users(folder) == [], line

    assert not_the_users(elsewhere) == []


@needs_root
@pytest.mark.parametrize("roots", ["rackstream.toml", "var/logs"])
def test_apply__machine_of_root_in_a_users_folder__keeps_new_keys_from_that_user(folder, roots):
    (folder / "var/logs").mkdir(parents=True)
    hand_over(folder)
    os.chown(folder / roots, 0, 0)

    with permissions.acting_for_owner(folder / "rackstream.toml"):
        ensure_key(folder / "keys", "session")

    assert (folder / "keys/session.password").stat().st_uid == 0


@needs_root
@pytest.mark.parametrize(("folder_uid", "file_uid"), [(NOBODY, NOBODY), (0, 0)])
def test_write_atomically__root_replaces_a_users_file__keeps_its_owner_only_in_that_users_folder(
    tmp_path, folder_uid, file_uid
):
    (file := tmp_path / "fleet.json").touch()
    os.chown(file, NOBODY, NOBODY)
    os.chown(tmp_path, folder_uid, folder_uid)

    write_atomically(file, b"{}", 0o600)

    assert file.stat().st_uid == file_uid


@needs_root
def test_path_of__root_acts_for_a_user__is_that_users_file_of_urls(tmp_path, monkeypatch):
    monkeypatch.delenv("XDG_DATA_HOME", raising=False)
    monkeypatch.setattr(ownership.Owner, "home", tmp_path)
    own = directory.path_of(1, "0x")

    with ownership.acting_for(USER):
        assert directory.path_of(1, "0x") == tmp_path / own.relative_to(Path.home())


@needs_root
@pytest.mark.parametrize(("python", "user"), [("/bin/true", USER.name), ("/bin/false", "root")])
def test_systemd_unit__printed_by_root__names_the_user_if_it_can_run_python(
    folder, monkeypatch, python, user
):
    hand_over(folder)
    monkeypatch.setattr(sys, "executable", python)

    said = run("serve --systemd").output

    assert f"User={user}\n" in said
    assert ("warning" in said) == (user == "root")
    assert not_the_users(folder) == []


@needs_root
def test_become__root__cannot_return():
    program = (
        "import os; from rackstream.host.machine.permissions import Owner, become;"
        f"become(Owner({NOBODY}, {NOBODY})); print(*os.getresuid(), 0 in os.getgroups())"
    )

    said = subprocess.check_output([sys.executable, "-c", program], text=True)

    assert said == f"{NOBODY} {NOBODY} {NOBODY} False\n"


@needs_root
def test_check_files__root_has_taken_the_database__names_a_chown_that_repairs_it(path):
    database = path.with_name("var") / "postgres"
    database.mkdir(mode=0o700, parents=True)
    hand_over(path.parent)
    os.chown(database, 0, 0)

    said = error_of(path, programs.postgres_of(config.read(path)).start)
    with permissions.acting_for_owner(path):
        (finding,) = damage.check_files(path)

    assert "restore" not in said
    assert finding.verdict is Verdict.BAD
    assert finding.remedy == f"run `sudo chown -R {USER.name} {database}`"
    assert finding.remedy in said
    subprocess.run(shlex.split(finding.remedy.split("`")[1])[1:], check=True)
    with as_ordinary_user():
        assert list(damage.check_files(path)) == []


@pytest.mark.parametrize("name", ["keys/keeper.json", "keys/keeper.password", "keys", "gpus.json"])
def test_naming_remedies__file_is_not_readable__names_it_and_advises_no_restore(path, name):
    file = path.parent / name
    mode = file.stat().st_mode
    file.chmod(0)
    if IS_ROOT:
        hand_over(path.parent)

    def fail():
        raise RackstreamError("it fails")

    said = error_of(path, fail)
    file.chmod(mode)

    assert f"`chmod -R u+rwX {file}`" in said
    assert "restore" not in said


@needs_root
def test_naming_remedies__machine_of_root__tells_another_user_to_be_root(path):
    hand_over(path.parent)
    os.chown(path, 0, 0)

    said = error_of(path, lambda: config.read(path))

    assert "run this as root" in said
    assert "chown" not in said


@needs_root
def test_naming_remedies__root_has_taken_the_file_of_a_served_machine__advises_chown(path):
    (path.parent / "var/logs").mkdir(parents=True)
    hand_over(path.parent)
    os.chown(path, 0, 0)

    assert f"`sudo chown -R {USER.name} {path}`" in error_of(path, lambda: config.read(path))


@needs_root
def test_check_damage__only_root_can_read_a_key__does_not_call_roots_backup_incomplete(path):
    hand_over(path.parent)
    os.chown(path.parent / "keys/keeper.json", 0, 0)

    with permissions.acting_for_owner(path):
        assert list(damage.check_damage(path)) == []
        assert len(list(damage.check_files(path))) == 1
