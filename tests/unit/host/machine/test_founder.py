"""A founder with real money. tests/chaos/test_launch.py has the other parties."""

import re

import pytest
from ape import chain

from rackstream.chain import deployments, roles
from rackstream.host.machine.keystores import ensure_key
from tests.support.cli.hosting import edit, run
from tests.support.contracts.system import instance


@pytest.fixture
def path(tmp_path, monkeypatch, stablecoin, deployer):
    for variable in ("XDG_CONFIG_HOME", "XDG_DATA_HOME"):
        monkeypatch.setenv(variable, str(tmp_path))
    monkeypatch.chdir(tmp_path)
    options = f"--rpc-url {chain.provider.http_uri} --url https://invest.example"
    result = run(f"init --as founder {options} --stablecoin {stablecoin.address}")
    assert "Name the holders of the roles" in result.output
    deployer.transfer(ensure_key(tmp_path / "keys", "owner"), 10**19)
    return tmp_path / "rackstream.toml"


def test_apply__real_money__leaves_the_machine_no_role_but_admissions(path, admin, arbiter):
    # Nothing is deployed until the file gives the roles to more than one outside account.
    assert "one has its key on this machine" in run("apply --yes").output
    path.write_text(re.sub(r'# (\w+) = "0x…"', rf'\1 = "{admin.address}"', path.read_text()))
    assert "a single key holds all roles" in run("apply --yes").output
    assert not (path.parent / "deployments").exists()
    edit(path, f'arbiter = "{admin.address}"', f'arbiter = "{arbiter.address}"')

    result = run("apply --yes")

    assert result.exit_code == 0, result.output
    record = deployments.load(path.parent / "deployments", 31_337)
    authority = instance("Authority", record.address_of("Authority"))
    owner, provider = (ensure_key(path.parent / "keys", name) for name in ("owner", "admissions"))
    held = {
        (role, account)
        for role in (roles.ADMIN_ROLE, roles.KYC_PROVIDER_ROLE)
        for account in (owner, provider, admin.address)
        if authority.hasRole(role, account)[0]
    }
    assert held == {(roles.ADMIN_ROLE, admin.address), (roles.KYC_PROVIDER_ROLE, provider)}
    assert not record.is_test_money
    assert "admitAll" not in path.read_text()
