"""`rackstream init` and `apply`. tests/integration/commands/test_live.py also runs `serve`."""

import asyncio
import errno
import stat
from dataclasses import replace
from unittest.mock import AsyncMock, Mock

import pytest
from ape import chain

from rackstream.chain import roles, signer
from rackstream.domain.errors import ChainUnavailable, DeploymentError, InvalidInput
from rackstream.domain.types import DISPUTE_WINDOW_SECONDS
from rackstream.host.machine import config, prices, serve
from rackstream.host.machine.keystores import ensure_key
from rackstream.host.machine.own_platform import require_test_network
from rackstream.own.platform.rollout import RoleHolders
from tests.support.cli.hosting import edit, run
from tests.support.deployments.record import Record, roll_out


def test_init__new_folder__writes_private_files_and_never_replaces_them(path):
    """The `path` fixture has already run `init`."""
    written = config.read(path)

    assert {stat.S_IMODE(one.stat().st_mode) for one in [path, *written.keys.iterdir()]} == {0o600}
    assert "exists" in run(f"init --rpc-url {chain.provider.http_uri}").output


def test_init__one_rtx_4090__writes_a_valid_file_that_must_be_applied_before_serving(path):
    """The `path` fixture has already run `init`. An RTX 4090 draws up to 450 W."""
    written = config.read(path)

    assert list(written.services) == ["reporter", "agent", "keeper", "web"]
    assert written.cluster.spec["gpuMaxPowerWatts"] == 450
    assert list(written.cluster.warnings()) == []
    assert "run `rackstream apply` first" in run("serve").output


def test_write_fleet__before_the_first_serve__keeps_the_data_folder_private(path):
    written = config.read(path)
    command = Mock(platform=AsyncMock(), mode=Mock(dry_run=False))

    asyncio.run(prices.write_fleet(command, written, 1, []))

    assert written.fleet.exists()
    assert stat.S_IMODE(written.data.stat().st_mode) == 0o700


def test_read__mistakes_in_several_sections__names_all(path):
    """The [[sell]] section has two mistakes. For `intervalSecs`, the error suggests a name."""
    edit(path, "pue = 1.5", "pue = 13")
    edit(path, 'rpcUrl = "http', 'rpcUrl = "ws')
    edit(path, "[keeper]", "[keeper]\nintervalSecs = 5")
    edit(path, "[web]", '[[sell]]\nurl = "localhost"\nmodels = []\ninput = 1\noutput = 1\n[web]')

    with pytest.raises(
        InvalidInput, match=r"(?s)5 problems.*rpcUrl.*pue.*url.*models.*'intervalS'"
    ):
        config.read(path)


def test_systemd_unit__path_with_special_characters__quotes_and_escapes_it(path):
    odd = path.rename(path.with_name('my 100% "$file".toml'))

    unit = serve.systemd_unit(config.read(odd))

    assert f'"--file" "{path.parent}/my 100%% \\"$$file\\".toml"\n' in unit


def test_require_test_network__base__is_refused():
    with pytest.raises(DeploymentError, match="Base, which uses real money"):
        require_test_network(chain_id=8_453)


def test_apply__interrupted_after_transactions__does_each_step_once(path, deployer, monkeypatch):
    """Four transactions lose their answers, so the fifth run of `apply` finishes. The platform is
    then complete, and later runs neither restore a revoked key nor change the symbol."""
    owner = config.read(path).connection.find_signer(str(path.parent / "keys/owner.json")).address
    # Nothing is sent without gas, without consent, or in a dry run.
    assert "from a faucet" in run("apply").output
    deployer.transfer(owner, 10**19)
    assert run("apply", answer="n").exit_code == 1
    assert "would earn" in run("apply --dry-run").output
    assert chain.provider.get_nonce(owner) == 0

    send = signer.AccountSigner.send
    sent_steps = []

    async def send_and_lose_some_answers(self, client, step):
        receipt = await send(self, client, step)
        sent_steps.append(step.text)
        if step.text.startswith(("Deploy Waterfall", "Mint", "Schedule a set", "Register the cl")):
            raise ChainUnavailable("node", "gone")
        return receipt

    monkeypatch.setattr(signer.AccountSigner, "send", send_and_lose_some_answers)

    assert [run("apply --yes").exit_code for _ in range(5)] == [1, 1, 1, 1, 0]

    assert len(sent_steps) == len(set(sent_steps))
    record = Record(path.parent / "deployments")
    system = record.system()
    assert system.registry.clusterCount() == 1
    assert record.findings() == []
    assert system.oracle.disputeWindowSeconds() == DISPUTE_WINDOW_SECONDS
    _, notice = system.authority.hasRole(roles.REPLACEMENT_ROLE, owner)
    assert notice == roles.REPLACEMENT_NOTICE_SECONDS

    monkeypatch.setattr(signer.AccountSigner, "send", send)
    assert_revoked_key_stays_revoked(path, owner, monkeypatch)
    # `platform deploy` finds no contract and no role missing.
    height = chain.blocks.height
    list(roll_out(deployer, RoleHolders.all_to(owner), stablecoin=None, directory=record.directory))

    # The symbol cannot be changed. Neither this attempt nor the roll-out sends anything.
    edit(path, '"RACK1"', '"OTHER"')
    assert "which cannot be changed" in run("apply --yes").output
    assert chain.blocks.height == height


def assert_revoked_key_stays_revoked(path, owner, monkeypatch):
    read = config.read
    written = config.read(path)
    selling = replace(written, services={**written.services, "gateway": {}})
    with monkeypatch.context() as patch:
        # A command that is first imported here keeps the patch, so other files must pass through.
        patch.setattr(
            config, "read", lambda file: selling if file.resolve() == path else read(file)
        )
        assert "is an API key" in run("apply --yes").output
        key, gateway = (ensure_key(written.keys, name) for name in ("session", "gateway"))
        assert run(f"payment revoke-key {key} --gateway {gateway} --yes").exit_code == 0
        nonce = chain.provider.get_nonce(owner)

        assert "stays revoked" in run("apply --yes").output

        assert chain.provider.get_nonce(owner) == nonce
        assert "is an API key" in run("key replace api --yes").output


def test_init__profile_cannot_be_saved__warns_and_names_the_address_to_fund(path, monkeypatch):
    def refuse(*_):
        raise PermissionError(errno.EROFS, "Read-only file system")

    monkeypatch.setattr("rackstream.kit.cli.profiles.write_atomically", refuse)
    (other := path.with_name("other")).mkdir()
    monkeypatch.chdir(other)

    output = run(f"init --rpc-url {chain.provider.http_uri}").output

    assert "no profile" in output
    assert f"to {ensure_key(other / 'keys', 'owner')}" in output
