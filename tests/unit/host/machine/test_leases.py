"""What `apply`, `status` and the alarms say about leases. The drill has a lessee who stays."""

import asyncio
import re
from dataclasses import replace

import pytest
from ape import chain

from rackstream.access import health
from rackstream.domain.errors import InvalidInput
from rackstream.host.machine import config, hardware, programs
from rackstream.host.machine.alarms import Alarms
from rackstream.host.machine.checks import leases
from rackstream.host.machine.hardware import Hardware
from rackstream.host.machine.keystores import ensure_key
from rackstream.kit.service.preflight.findings import Verdict, bad, noted
from tests.support.cli.hosting import run
from tests.support.servers.inboxes import Webhook
from tests.unit.host.machine.test_checks import run_check

ACCESS = '\n[access]\nhook = "true"\n'


def ok(line):
    result = run(line)
    assert result.exit_code == 0, result.output
    return result.output


def rent(number):
    said = ok(f"lease offer 1 --gpus 1 --price 2.20 --hours {20 + number}")
    (offer,) = re.findall(r"posted offer (\w+)", said)
    ok(f"lease rent {offer} --gpus 1 --hours 12")


def pass_hours(hours):
    chain.mine(timestamp=(chain.pending_timestamp // 3_600 + hours) * 3_600 + 60)


def append(path, text):
    path.write_text(path.read_text() + text)


@pytest.fixture
def leased(tmp_path, monkeypatch, deployer):
    """The file of a machine with the GPUs a and b. Lease 1 runs, and has GPU a."""

    async def find(*_):
        return Hardware(["GPU-a", "GPU-b"], {"source": "nvml"}, "NVIDIA GeForce RTX 4090")

    monkeypatch.setattr(hardware, "find", find)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    ok(f"init --rpc-url {chain.provider.http_uri}")
    owner = ensure_key(tmp_path / "keys", "owner")
    deployer.transfer(owner, 10**19)
    pass_hours(1)
    ok("apply --yes")
    pass_hours(1)
    ok(f"dev mint --to {owner} --dollars 1000")
    rent(1)
    ok("lease assign 1 --uuids GPU-a --host rack:2201 --manifest gpus.json")
    pass_hours(1)
    return tmp_path / "rackstream.toml"


def findings(file, subject):
    file = config.read(file) if not isinstance(file, config.Config) else file
    return [found for found in run_check(leases.check_leases, file) if found.subject == subject]


def test_leases__leased_gpu_is_replaced__remark_then_problem_until_the_lease_has_moved(leased):
    assert [found.verdict for found in findings(leased, "leases")] == [Verdict.GOOD]

    said = ok("apply --yes --replace-gpu GPU-a GPU-c")
    (remark,) = findings(leased, "leases")
    assert remark.verdict is Verdict.NOTED
    assert re.search(r"lacks 1 GPU of lease 1\. .* \$2\.20 .* Move the lease after", remark.text)
    assert remark.text in said

    pass_hours(1)
    (problem,) = findings(leased, "leases")
    reporter = programs.urls_of(config.read(leased))["reporter"]
    assert problem.remedy == f"`rackstream lease assign 1 --reporter {reporter}`"

    ok("lease assign 1 --manifest gpus.json")
    assert [found.verdict for found in findings(leased, "leases")] == [Verdict.GOOD]


def test_leases__leased_gpu_is_removed_and_none_is_free__asks_for_one(leased):
    rent(2)
    ok("lease assign 2 --uuids GPU-b --host rack:2202 --manifest gpus.json")

    assert "no other GPU is free, so add one" in ok("apply --yes --remove-gpu GPU-a")


def test_leases__model_server_names_no_gpus__is_a_remark_that_names_the_leased_ones(leased):
    append(leased, '\n[gateway]\n[[sell]]\nurl = "http://rack:8080"\nmodels = ["m"]\n')
    append(leased, "input = 1\noutput = 1\n")

    (remark,) = findings(leased, "leases")
    assert remark.verdict is Verdict.NOTED
    assert "rack:8080 keeps selling, and may use the leased GPU-a." in remark.text

    append(leased, 'gpus = ["GPU-b"]\n')
    assert [found.verdict for found in findings(leased, "leases")] == [Verdict.GOOD]


def test_access__each_state__is_a_problem_only_while_a_lessee_is_locked_out(leased):
    folder = leased.with_name("var") / "access"

    def verdict(**state):
        with health.claimed(folder):
            health.write(folder, health.Health(**state))
            return findings(leased, "access")[0].verdict

    (remark,) = findings(leased, "access")
    assert remark.verdict is Verdict.NOTED
    assert "add [access]" in remark.text

    append(leased, ACCESS)
    (stopped,) = findings(leased, "access")
    assert stopped.verdict is Verdict.BAD
    assert stopped.text == "does not run, so lease 1 cannot be used"
    assert verdict(gpus=["GPU-a"]) is Verdict.GOOD
    assert verdict(gpus=["GPU-old"]) is Verdict.BAD
    assert verdict(gpus=["GPU-a"], failures={1: "exit status 1"}) is Verdict.BAD

    pass_hours(12)
    assert verdict(gpus=["GPU-a"], failures={1: "exit status 1"}) is Verdict.NOTED
    assert [found.verdict for found in findings(leased, "access")] == [Verdict.NOTED]


def test_read__access_section__needs_no_key_port_or_database(path):
    before = config.read(path)
    append(path, ACCESS)

    after = config.read(path)

    assert after.signers == before.signers
    assert programs.urls_of(after) == programs.urls_of(before)
    assert programs.embedded(after) == programs.embedded(before)
    assert programs.leasable_gpus(after) == ["GPU-a"]
    node = replace(after, account=config.NODE_ACCOUNT, services={"agent": {}, "access": {}})
    assert node.is_node


@pytest.mark.parametrize("line", ["", 'hook = ["sh", "hook.sh"]'])
def test_read__access_without_a_command__shows_one(path, line):
    append(path, f"\n[access]\n{line}\n")

    with pytest.raises(InvalidInput, match='such as hook = "python'):
        config.read(path)


def test_alarms__remark_and_problem_about_leases__are_sent_and_only_the_problem_counts(
    path, monkeypatch
):
    monkeypatch.setattr("rackstream.host.machine.alarms.GRACE_SECONDS", 0)
    path.with_name("var").mkdir(exist_ok=True)
    with Webhook() as hook:
        append(path, f'\n[notify]\nurls = ["{hook.url}"]\n')
        alarms = Alarms(config.read(path), print)

        def is_well_after(*found):
            alarms.report("leases", found, grace_seconds=0)
            asyncio.run(alarms._notifier.deliver())
            return alarms._is_well["leases"]

        remark = noted("leases", "lease 1 must move tomorrow")
        assert is_well_after(remark, noted("access", "may run elsewhere"))
        assert not is_well_after(remark, bad("leases", "lease 2 must move now", "move it"))

    assert hook.titles == ["Check your leases", "Problem: leases"]
