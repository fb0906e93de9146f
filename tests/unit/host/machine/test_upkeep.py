"""Refills, backups and replaced keys of a machine that is set up. tests/chaos has them in use."""

import asyncio
import json
import os
import re
import shutil
import tarfile
from dataclasses import replace
from decimal import Decimal

import pytest
from ape import chain

from rackstream.chain import roles
from rackstream.host.machine import backup, config, gas, programs, serve, status
from rackstream.host.machine.checks import damage
from rackstream.host.machine.keystores import ensure_key
from rackstream.host.machine.postgres import DatabaseFailure
from tests.support.cli.hosting import edit, run
from tests.support.deployments.record import Record

DAY = 86_400


@pytest.fixture
def file(path, deployer):
    deployer.transfer(ensure_key(path.with_name("keys"), "owner"), 10**19)
    assert run("apply --yes").exit_code == 0
    edit(path, re.findall(r"weeklyCap = \S+", path.read_text())[0], 'weeklyCap = "0.004"')
    path.with_name("var").mkdir(exist_ok=True)
    return config.read(path)


def drain_and_get_refill(file, name="keeper"):
    """What a service gets when it has been drained."""

    async def refill():
        client = status.platform_of(file).client
        await gas.refill_by_itself(file, client, print)
        await client.close()

    chain.provider.set_balance(address := ensure_key(file.keys, name), 0)
    asyncio.run(refill())
    return chain.provider.get_balance(address)


def pass_days(days):
    chain.mine(timestamp=chain.pending_timestamp + days * DAY)


def test_refill_by_itself__drained_again_and_again__stops_at_the_weekly_cap(file):
    """The weekly cap is 0.004 ETH, which is four refills."""
    refill_wei = 10**15
    assert [drain_and_get_refill(file) for _ in range(3)] == [refill_wei] * 3

    # Losing the record of refills, as in a restore, does not reset the cap.
    (file.data / gas.REFILLS_FILE).unlink()
    assert drain_and_get_refill(file) == refill_wei
    assert drain_and_get_refill(file) == 0

    # Nor does a new gas key.
    assert run("key replace gas --yes").exit_code == 0
    pass_days(6)
    assert drain_and_get_refill(file) == 0

    # After the week, refills resume: for a service's new key, not for the one being replaced.
    pass_days(2)
    old = ensure_key(file.keys, "reporter")
    assert "still differs" in run("key replace reporter --yes").output
    chain.provider.set_balance(old, 0)
    assert drain_and_get_refill(file, "reporter-next") == refill_wei
    assert chain.provider.get_balance(old) == 0


def test_refill_by_itself__gas_account_has_less_than_a_full_refill__sends_what_it_can(file):
    refill_wei = 10**15
    chain.provider.set_balance(ensure_key(file.keys, "gas"), refill_wei - 1)

    assert 0 < drain_and_get_refill(file) < refill_wei


def test_apply__owner_cannot_fill_the_gas_account__repairs_and_names_the_missing_eth(file):
    """The gas account lacks 5 ETH, and the keeper a week's gas. The owner has 1 ETH."""
    edit(file.path, 'weeklyCap = "0.004"', 'weeklyCap = "5"')
    (file.data / "logs").mkdir()
    owner, keeper, account = (ensure_key(file.keys, name) for name in ("owner", "keeper", "gas"))
    for address, wei in ((owner, 10**18), (keeper, 0), (account, 0)):
        chain.provider.set_balance(address, wei)

    result = run("apply --yes --replace-gpu GPU-a GPU-b")

    assert result.exit_code == 1
    assert "gpuSetRoot" in run("cluster spec view 1").output
    assert chain.provider.get_balance(keeper) > 0
    (missing,) = re.findall(r"send it ([\d.]+) ETH", result.output)
    held = chain.provider.get_balance(owner)
    chain.provider.set_balance(owner, held + int(Decimal(missing).scaleb(18)))
    assert run("apply --yes").exit_code == 0
    assert chain.provider.get_balance(account) == 5 * 10**18


def test_apply__top_up_would_take_the_owners_last_eth__repairs_first(file):
    (file.data / "logs").mkdir()
    chain.provider.set_balance(ensure_key(file.keys, "gas"), 0)
    chain.provider.set_balance(ensure_key(file.keys, "owner"), file.weekly_cap_wei + 5 * 10**13)

    run("apply --yes --replace-gpu GPU-a GPU-b")

    assert "gpuSetRoot" in run("cluster spec view 1").output


def test_restore__elsewhere_after_a_replacement__leaves_that_key_out(file, tmp_path, monkeypatch):
    assert run("backup old.tar").exit_code == 0
    old, reporter = (ensure_key(file.keys, name) for name in ("keeper", "reporter"))

    # After the backup, replacing the keeper's key is first declined and then confirmed.
    assert run("key replace keeper", answer="n").exit_code == 1
    assert ensure_key(file.keys, "keeper") == old
    assert run("key replace keeper --yes").exit_code == 0
    (new := tmp_path / "new").mkdir()
    monkeypatch.chdir(new)
    restore = "restore ../old.tar --yes --password-file ../keys/"

    # A wrong password or a truncated archive restores nothing.
    assert "does not contain its password" in run(restore + "keeper.password").output
    shutil.copy(tmp_path / "old.tar", tmp_path / "cut.tar")
    with (tmp_path / "cut.tar").open("r+b") as cut:
        cut.truncate(tarfile.BLOCKSIZE * 5)
    assert "is damaged" in run(restore.replace("old", "cut") + "backup.password").output
    assert not list(new.iterdir())

    # The intact backup restores the reporter's key, but not the keeper's old one.
    assert "keeper was replaced since" in run(restore + "backup.password").output
    assert "matches rackstream.toml" in run("apply --yes").output
    assert ensure_key(new / "keys", "keeper") != old
    assert ensure_key(new / "keys", "reporter") == reporter


def test_backup__empty_password__is_refused(file, tmp_path):
    (file.keys / "backup.password").write_text("\n")

    assert "is empty" in run("backup open.tar").output
    assert not (tmp_path / "open.tar").exists()


def test_backup__key_is_missing__keeps_and_names_the_backup_that_has_it(file):
    whole = file.path.parent / "backups/2001-01-01T000000Z.tar"
    run(f"backup {whole}")
    (file.keys / "keeper.json").unlink()

    assert "incomplete" in run("backup --keep 1").output

    assert whole.exists()
    assert f"`rackstream restore {whole} --files-only`" in run("serve").output


def test_restore__members_that_point_outside__writes_nothing(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "password").write_text("any")
    link = tarfile.TarInfo("link")
    link.type = tarfile.SYMTYPE
    link.linkname = str(tmp_path)
    with tarfile.open("odd.tar", "w") as archive:
        archive.addfile(link)
        for name in ("link/through", "../above", "..", ".", f"{tmp_path}/absolute"):
            archive.addfile(tarfile.TarInfo(name))
    before = set(tmp_path.iterdir())

    assert "is damaged" in run("restore odd.tar --yes --password-file password").output
    assert set(tmp_path.iterdir()) == before


@pytest.mark.parametrize(
    ("name", "pattern", "other", "words"),
    [
        (
            "rackstream.toml",
            r"chainId = \d+",
            "chainId = 8453",
            "this folder belongs to chain 8453",
        ),
        ("gpus.json", r'"clusterId": ?1', '"clusterId": 2', "this folder belongs to cluster 2"),
        (
            "deployments/31337.json",
            r'(?<="address": "0x)\w+',
            "1" * 40,
            "belongs to platform 0x1111111111",
        ),
    ],
)
def test_restore__folder_of_another_machine__changes_nothing(file, name, pattern, other, words):
    # A byte order mark must not prevent the comparison.
    file.path.write_text(file.path.read_text(), encoding="utf-8-sig")
    assert run("backup old.tar").exit_code == 0
    path = file.path.parent / name
    path.write_text(re.sub(pattern, other, path.read_text()))
    # A restore that went ahead would bring this key back.
    (file.keys / "keeper.json").unlink()

    result = run("restore old.tar --yes")

    assert result.exit_code == 1, result.output
    assert words in result.output, result.output
    assert not (file.keys / "keeper.json").exists()
    assert not list(file.data.glob("postgres-before-*"))


def test_restore__damaged_configuration__is_set_aside_unless_the_keys_are_another_partys(file):
    text = file.path.read_text()
    # The backup is made from a valid file in UTF-16. Then the file is damaged.
    file.path.write_text(text, encoding="utf-16")
    assert run("backup old.tar").exit_code == 0
    file.path.write_text("chainId = [")

    # With a stranger's keys in the folder, the restore is refused.
    own = file.keys.rename(file.keys.with_name("own"))
    ensure_key(file.keys, "owner")
    assert "another party" in run("restore old.tar --password-file own/backup.password").output
    shutil.rmtree(file.keys)
    own.rename(file.keys)

    result = run("restore old.tar --yes")

    assert result.exit_code == 0, result.output
    assert "was not compared" in result.output, result.output
    assert file.path.read_text() == text
    assert [old.read_text() for old in file.path.parent.glob("*.damaged-*")] == ["chainId = ["]


def test_backup__the_gateway_refuses_payers__has_their_file(path):
    """Without it, a restored gateway would not start."""
    (listed := path.with_name("refused.txt")).write_text("# none\n")
    file = replace(config.read(path), services={"gateway": {"refused_payers": "refused.txt"}})

    assert backup._files_to_save(file, print)["refused.txt"] == listed


def test_replace__admissions__ends_its_token_and_no_command_undoes_that(file, monkeypatch):
    monkeypatch.setenv("XDG_DATA_HOME", str(file.path.parent))
    file.path.write_text(file.path.read_text() + "\n[admissions]\n")
    assert run("apply --yes").exit_code == 0
    (token := file.data / "admissions.token").write_text("stolen")
    (urls := backup._urls_file(file)).parent.mkdir(parents=True)
    urls.write_text('{"services": []}')
    assert run("backup old.tar").exit_code == 0
    urls.unlink()
    shutil.copytree(file.keys, file.data / "old-keys")

    assert run("key replace admissions --yes").exit_code == 0
    assert not token.exists()

    # A restore brings back other files, but not the token.
    assert "Restored" in run("restore old.tar --yes").output
    assert token.exists() is False
    assert urls.exists() is True

    # Copying the old key back does not return its role.
    shutil.copytree(file.data / "old-keys", file.keys, dirs_exist_ok=True)
    assert "is no longer a KYC provider" in run("apply --yes").output


@pytest.mark.parametrize(
    ("old", "new", "words"),
    [
        ('platform = "own"', 'platform = "OWN"', "in lower case"),
        ("[keeper]", '[admissions]\nfaucetDayUsd = "$1,000"\n[keeper]', "a whole number"),
        ("[keeper]", '[admissions]\nport = "8600"\n[keeper]', "without quotes"),
    ],
)
def test_apply__value_in_the_wrong_form__names_the_right_one(path, old, new, words):
    edit(path, old, new)
    assert words in run("apply --yes").output


def test_status__backups_under_a_new_passphrase__names_the_newest_that_has_the_file(file):
    run("backup first.tar")
    (file.keys / "backup.password").write_text("a passphrase of thirty-three signs")
    run("backup second.tar")
    (file.keys / "keeper.password").unlink()
    run("backup third.tar")
    (file.keys / "gas.json").write_text("")

    remedies = {found.text.split()[0]: str(found) for found in damage.check_files(file.path)}

    assert "second.tar --files-only" in remedies[str(file.keys / "keeper.password")]
    assert "third.tar --files-only" in remedies[str(file.keys / "gas.json")]
    with pytest.raises(DatabaseFailure, match=r"third\.tar`"), damage.naming_remedies(file.path):
        raise DatabaseFailure("PostgreSQL did not start")


def test_backup__keep__prunes_dated_backups_in_a_folder_and_warns_for_a_single_file(file, tmp_path):
    """The target is a folder if it already exists as one, or if its name ends in a slash."""
    (disk := tmp_path / "disk").mkdir()
    for name in ("2020-01-01T000000Z.tar", "2021-01-01T000000Z.tar", "mine.tar"):
        (disk / name).touch()

    assert "Deleted" not in run("backup disk").output
    assert len(list(disk.iterdir())) == 3 + 1
    assert "2020-01-01" in run("backup disk --keep 2").output

    assert len(list(disk.glob("????-*.tar"))) == 2
    assert (disk / "mine.tar").exists()
    assert "warning" not in run("backup nightly/ --keep 14").output
    assert len(list((tmp_path / "nightly").glob("????-*.tar"))) == 1
    assert "each backup overwrites" in run("backup weekly --keep 14").output


def test_status__env_file_in_the_folder__fills_in_only_unset_variables(file, monkeypatch):
    monkeypatch.setattr(os, "environ", {**os.environ, "RACKSTREAM_WEB_PORT": "1"})
    variables = 'RACKSTREAM_KEEPER_PORT="2"\nRACKSTREAM_WEB_PORT="3"\n'
    file.path.with_name("rackstream.env").write_text(variables)

    output = run("status").output

    assert re.search(r"keeper.*:2\b", output)
    assert re.search(r"web.*:1\b", output)


def test_backup__large_database__is_encrypted_and_comes_back_whole(file, tmp_path):
    rows = "select md5(n::text) from generate_series(1, 150000) n"
    with programs.postgres_of(file).running() as postgres:
        with postgres._connect("gateway") as connection:
            connection.execute(f"create table receipts as {rows}")
        assert run("backup old.tar").exit_code == 0
    content = (tmp_path / "old.tar").read_bytes()
    part_bytes = 2**20
    assert len(content) > 2 * part_bytes
    # Nothing of the dump or the configuration is readable.
    assert not re.findall(rb"PGDMP|receipts|rk_\w{9}|rpcUrl", content)

    assert "Restored" in run("restore old.tar --yes").output

    with programs.postgres_of(file).running() as postgres:
        assert postgres._execute("gateway", "select count(*) from receipts") == [(150_000,)]


def test_replace__owner__moves_everything_and_the_issuer_after_its_notice(file):
    system = Record(file.records).system()
    old = ensure_key(file.keys, "owner")
    held = (roles.ADMIN_ROLE, roles.REPLACEMENT_ROLE, roles.over(roles.OPERATOR, 1))
    before = [tuple(system.authority.hasRole(role, old)) for role in held]

    output = run("key replace owner --yes").output

    new = ensure_key(file.keys, "owner")
    assert f"The issuer is still {old}" in output, output
    assert [tuple(system.authority.hasRole(role, new)) for role in held] == before
    assert not any(system.authority.hasRole(role, old)[0] for role in held)
    assert re.search(r"RACK1\W+\d", run("portfolio view").output)

    # The issuer follows once its notice has passed.
    pass_days(15)
    assert run("reporter set activate --yes").exit_code == 0
    assert "Cluster 1 matches" in run("apply --yes").output
    assert system.registry.issuerOf(1) == new
    assert system.registry.clusterCount() == 1


def test_replace__owner_to_an_account__leaves_no_owners_key_in_the_folder(file, accounts):
    system = Record(file.records).system()
    old = ensure_key(file.keys, "owner")
    new = accounts[7]

    # An account that is unknown or cannot be unlocked starts no replacement.
    assert "not found" in run("key replace owner --to nobody --yes").output
    ensure_key(file.path.parent, "forgotten")
    file.path.with_name("forgotten.password").write_text("another")
    assert "passphrase is wrong" in run("key replace owner --to forgotten.json --yes").output
    assert not list(file.keys.glob("*-next.json"))

    result = run("key replace owner --to TEST::7 --yes")

    assert f"The issuer is still {old}" in result.output, result.output
    assert config.read(file.path).account == "TEST::7"
    assert not list(file.keys.glob("owner*"))
    assert system.authority.hasRole(roles.ADMIN_ROLE, new)[0]
    assert re.search(r"RACK1\W+\d", run("portfolio view").output)
    assert "--to" in run("key replace owner --yes").output

    # The issuer follows once its notice has passed.
    pass_days(15)
    assert run("reporter set activate --yes").exit_code == 0
    assert "Cluster 1 matches" in run("apply --yes").output
    assert system.registry.issuerOf(1) == new


def test_apply__owners_admission_and_operator_role_revoked__sends_no_transaction(file):
    system = Record(file.records).system()
    owner = ensure_key(file.keys, "owner")
    assert run(f"investor revoke --wallet {owner} --yes").exit_code == 0
    system.authority.revokeRole(roles.over(roles.OPERATOR, 1), owner, sender=owner)
    nonce = chain.provider.get_nonce(owner)

    assert "only before a cluster goes live" in run("apply --yes").output

    assert chain.provider.get_nonce(owner) == nonce


def test_status__nothing_runs__names_each_problem_with_its_remedy(file):
    result = run("status --json")

    remedies = {one["subject"]: one["remedy"] for one in json.loads(result.output)["checks"]}
    assert result.exit_code == 1
    assert "rackstream serve" in remedies["keeper"]
    assert remedies["backup"] == "`rackstream backup`"
    assert remedies["node"] is None
    assert remedies["income"] is None
    assert "The income cannot be checked" in result.output


def test_rotate_logs__large_log_still_open__is_copied_and_truncated(path, monkeypatch):
    monkeypatch.setattr(serve, "_MAX_LOG_BYTES", 3)
    (log := path.with_name("var") / "logs" / "web.log").parent.mkdir(parents=True)
    with log.open("ab", buffering=0) as writer:
        writer.write(b"first")
        serve._rotate_logs(config.read(path))
        writer.write(b"new")

    assert log.read_text() == "new"
    assert log.with_name("web.log.1").read_text() == "first"


def test_systemd_unit__proxy_in_the_shell__goes_into_a_private_file(path, monkeypatch):
    monkeypatch.setenv("https_proxy", "http://me:secret@proxy.test")

    unit = serve.systemd_unit(config.read(path))
    file = path.with_name("rackstream.env")

    assert f"EnvironmentFile={file}\n" in unit
    assert "secret" not in unit
    assert 'https_proxy="http://me:secret@proxy.test"\n' in file.read_text()
    assert file.stat().st_mode & 0o777 == 0o600
