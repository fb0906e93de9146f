"""Each line of `status` changes when its subject breaks. tests/chaos breaks running services."""

import asyncio
import json
import time
from dataclasses import replace
from types import SimpleNamespace

import ape
import pytest

from rackstream.base.concurrency import cancel
from rackstream.chain.deployments import Deployment
from rackstream.domain.errors import InvalidInput
from rackstream.domain.formatting import utc
from rackstream.host.machine import config, status
from rackstream.host.machine.alarms import Alarms, check_messages
from rackstream.host.machine.checks import chain, duties, machine, risks
from rackstream.kit.service.preflight.findings import Verdict, bad, good
from rackstream.sell.gateway.metrics import Metrics
from tests.support.cli.hosting import run
from tests.support.contracts.oracle import Figures
from tests.support.contracts.scenario import current_epoch, default_spec
from tests.support.servers.inboxes import Webhook
from tests.unit.oracle.reporters.conftest import dispute_setup, plan_runner  # noqa: F401

# ruff: noqa: F811


def verdicts_by_subject(findings):
    return {finding.subject: finding.verdict for finding in findings}


def with_only_service(file, name, server, **settings):
    """The set-up with one service, for which `server` answers."""
    return replace(file, services={name: {"port": str(server.server_port), **settings}})


def run_check(check, file):
    async def examine():
        platform = status.platform_of(file)
        try:
            return await check(file, platform)
        finally:
            await platform.client.close()

    return asyncio.run(examine())


@pytest.fixture
def file(path, dispute_setup):
    """A machine that operates the cluster of `dispute_setup`."""
    path.with_name("var").mkdir(exist_ok=True)
    return replace(
        config.read(path), platform=str(dispute_setup.plan_runner.directory), weekly_cap_wei=None
    )


@pytest.mark.parametrize(
    ("change", "verdict"),
    [
        ({}, Verdict.GOOD),
        ({"missing": ["GPU GPU-a gave no reading"]}, Verdict.BAD),
        ({"gpus": 0}, Verdict.BAD),
        ({"gpus": 0, "agent": "0x" + "11" * 20}, Verdict.BAD),
        ({"faulty": ["GPU-a"]}, Verdict.BAD),
        ({"unproven": ["GPU-a has not signed"]}, Verdict.BAD),
        ({"gpus": 2, "missing": ["GPU GPU-b is not registered for this agent"]}, Verdict.NOTED),
        ({"gpus": 2, "missing": ["reworded"], "unregistered": {"b": "reworded"}}, Verdict.NOTED),
        ({"failures": ["no driver"]}, Verdict.UNCHECKED),
    ],
)
def test_gpus__each_agent_status__has_the_matching_verdict(file, change, verdict, monkeypatch):
    (gpu,) = file.gpus
    monkeypatch.setattr(type(gpu), "in_service", lambda *_: True)
    answer = {"isReady": True, "agent": gpu.agent, "gpus": 1}
    answer |= {"failures": [], "missing": [], "unproven": [], **change}
    with Webhook(lambda: json.dumps(answer)) as agent:
        findings = run_check(machine.check_machine, with_only_service(file, "agent", agent))

    assert verdicts_by_subject(findings)["gpus"] == verdict


def test_gpus__listed_but_not_registered__fail_unless_a_new_list_is_scheduled(
    file, dispute_setup, issuer, monkeypatch
):
    """No GPU is measured, so no line has a tick."""
    (gpu,) = file.gpus
    monkeypatch.setattr(type(gpu), "in_service", lambda *_: True)
    answer = {"isReady": True, "agent": gpu.agent, "gpus": 1, "failures": [], "unproven": []}
    answer["missing"] = [f"GPU {gpu.uuid} is not registered for this agent"]

    def gpu_verdicts():
        with Webhook(lambda: json.dumps(answer)) as agent:
            findings = run_check(machine.check_machine, with_only_service(file, "agent", agent))
        return [finding.verdict for finding in findings if finding.subject == "gpus"]

    assert gpu_verdicts() == [Verdict.BAD]
    # The new list starts in 200 hours, after the notice period of 7 days.
    spec = default_spec(gpuSetRoot=b"\x07" * 32)
    dispute_setup.system.registry.scheduleSpec(
        dispute_setup.cluster_id, current_epoch() + 200, spec, sender=issuer
    )
    assert gpu_verdicts() == [Verdict.NOTED]


@pytest.mark.parametrize(
    ("is_up", "unhealthy_models", "ending"),
    [
        (False, [], "is down"),
        (True, [("gpu-1", "llama", "fails with status 500")], "fails with status 500"),
    ],
)
def test_models__dead_server_or_unhealthy_model__is_one_problem(
    file, is_up, unhealthy_models, ending
):
    metrics = Metrics()
    metrics.servers({"gpu-1": is_up})
    metrics.unhealthy_models(unhealthy_models)
    state = {"isReady": False, "failures": {"servers": "no model works"}}
    pages = iter([json.dumps(state), metrics.text().decode()])
    with Webhook(lambda: next(pages)) as gateway:
        *findings, _disk, _backup = run_check(
            machine.check_machine, with_only_service(file, "gateway", gateway)
        )
    (problem,) = [finding for finding in findings if finding.verdict == Verdict.BAD]

    assert problem.text.endswith(ending)


@pytest.mark.parametrize(
    ("days", "endings"), [(14.5, []), (13.5, ["expires within 14 days"]), (-1, ["has expired"])]
)
def test_prices__near_their_expiry__advise_apply(file, days, endings):
    metrics = Metrics()
    metrics.quotes({(1, "llama"): days})
    pages = iter([json.dumps({"isReady": True}), metrics.text().decode()])
    with Webhook(lambda: next(pages)) as gateway:
        findings = run_check(machine.check_machine, with_only_service(file, "gateway", gateway))
    problems = [finding for finding in findings if finding.subject == "prices"]

    assert [problem.text for problem in problems] == [
        f"the price of llama {end}" for end in endings
    ]
    assert all("`rackstream apply`" in problem.remedy for problem in problems)


@pytest.mark.parametrize(
    ("problem", "verdict", "ending"),
    [(None, Verdict.GOOD, "refuses 2 payers"), ("line 3 is wrong", Verdict.BAD, "line 3 is wrong")],
)
def test_payers__the_gateway_has_a_list__says_whether_it_is_current(file, problem, verdict, ending):
    metrics = Metrics()
    metrics.refused_payers(2, problem)
    pages = iter([json.dumps({"isReady": True}), metrics.text().decode()])
    with Webhook(lambda: next(pages)) as gateway:
        findings = run_check(machine.check_machine, with_only_service(file, "gateway", gateway))
    (finding,) = [finding for finding in findings if finding.subject == "payers"]

    assert finding.verdict == verdict
    assert finding.text.endswith(ending)


def test_services__another_program_answers_at_their_url__fail_the_check(file):
    with Webhook(lambda: '{"isReady": true}') as web, Webhook(lambda: "Caddy works!") as proxy:
        file = replace(with_only_service(file, "web", web), public_urls={"web": proxy.http_url})
        assert verdicts_by_subject(run_check(machine.check_machine, file))["public"] == Verdict.BAD
        web.page = lambda: '{"detail": "Internal error"}'
        assert verdicts_by_subject(run_check(machine.check_machine, file))["web"] == Verdict.BAD


def test_services__one_gives_no_answer__remedy_also_fits_a_running_serve(file):
    with Webhook(lambda: "") as web:
        finding, *_ = run_check(machine.check_machine, with_only_service(file, "web", web))

    assert "does not answer" in finding.text
    assert finding.remedy.startswith("read var/logs/web.log. If `rackstream serve` is not running")


def test_backup__file_missing_or_its_record_damaged__is_no_longer_good(file):
    """The record holds a backup's time and path. Here the manifest stands in for the backup."""

    def verdict():
        findings = run_check(machine.check_machine, replace(file, services={}))
        return verdicts_by_subject(findings)["backup"]

    backup_record = file.data / machine.BACKUP_FILE
    far_future = 4_000_000_000
    backup_record.write_text(f"{far_future} {file.manifest}")
    assert verdict() == Verdict.GOOD
    file.manifest.unlink()
    assert verdict() == Verdict.UNCHECKED
    backup_record.write_text("")
    assert verdict() == Verdict.BAD


@pytest.mark.parametrize("window", [0, 3_600])
def test_uptime__good_then_dead_then_good_hour__is_good_then_bad_then_a_remark(
    file, dispute_setup, oracle_admin, window
):
    dispute_setup.system.oracle.setDisputeWindow(window, sender=oracle_admin)
    good_hour = Figures(cluster_id=1)
    dead_hour = Figures(cluster_id=1, available=0, busy=0, billable=0)

    def verdict_after(hour, number):
        dispute_setup.post(hour, number=number)
        max_epochs = 9
        dispute_setup.system.oracle.finalize(hour.cluster_id, max_epochs, sender=oracle_admin)
        return verdicts_by_subject(run_check(chain.check_chain, file))["uptime"]

    assert verdict_after(good_hour, number=0) == Verdict.GOOD
    assert verdict_after(dead_hour, number=1) == Verdict.BAD
    assert verdict_after(good_hour, number=2) == Verdict.NOTED


@pytest.mark.parametrize(
    "state", [{"failures": ["no GPU was posted as up"]}, {"missing": ["no GPU was posted as up"]}]
)
def test_agent__posts_have_stopped__leads_to_their_sender_and_not_to_agent_check(file, state):
    answer = {"isReady": False, "agent": file.gpus.gpus[0].agent, "gpus": 1}
    answer |= {"failures": [], "missing": [], "unproven": [], **state}
    with Webhook(lambda: json.dumps(answer)) as agent:
        pushed = with_only_service(file, "agent", agent, source="push")
        said = "\n".join(map(str, run_check(machine.check_machine, pushed)))

    assert "check what posts the readings" in said
    assert "agent check" not in said


def test_energy__readings_without_watts__fails_and_names_the_setting(file):
    answer = {"isReady": True, "agent": file.gpus.gpus[0].agent, "gpus": 1, "failures": []}
    answer |= {"missing": [], "unproven": [], "unmetered": ["1 GPU has no `watts`"]}
    with Webhook(lambda: json.dumps(answer)) as agent:
        findings = run_check(machine.check_machine, with_only_service(file, "agent", agent))

    assert verdicts_by_subject(findings)["energy"] == Verdict.BAD
    assert "estimatesPower" in "".join(map(str, findings))


def test_gpus__another_has_taken_a_listed_ones_place__advise_its_replacement(file, monkeypatch):
    (gpu,) = file.gpus
    monkeypatch.setattr(type(gpu), "in_service", lambda *_: True)
    answer = {"isReady": True, "agent": gpu.agent, "gpus": 1, "failures": [], "unproven": []}
    answer |= {"missing": ["is new"], "unregistered": {"GPU-b": "is new"}}
    with Webhook(lambda: json.dumps(answer)) as agent:
        findings = run_check(machine.check_machine, with_only_service(file, "agent", agent))

    assert "`rackstream apply --replace-gpu OLD GPU-b`" in "".join(map(str, findings))


def test_reporter__has_asked_for_its_bond__status_and_apply_name_the_withdrawal(
    file, dispute_setup
):
    joining = f"--rpc-url {file.rpc_url} --platform {file.platform} --reporter http://127.0.0.1:1"
    path = file.path.with_name("reporter") / "rackstream.toml"
    path.parent.mkdir()
    run(f"init --as reporter --url http://127.0.0.1:2 --account TEST::0 --file {path} {joining}")
    for line in ("dev mint --to TEST::0 --dollars 10000", f"apply --file {path}"):
        assert run(line).exit_code == 0
    assert run("reporter bond leave").exit_code == 0
    state = {"isReady": False, "failures": {"registered": "is not in the set"}}
    pages = iter([json.dumps(state), ""])

    with Webhook(lambda: next(pages)) as reporter:
        leaving = with_only_service(config.read(path), "reporter", reporter)
        problem, *_ = run_check(machine.check_machine, leaving)

    exit_at = dispute_setup.system.reporter_registry.reporter(ape.accounts.test_accounts[0]).exitAt
    assert f"From {utc(exit_at)} on, run `rackstream reporter bond withdraw`" in problem.remedy
    assert problem.remedy in run(f"apply --file {path}").output


def test_init__cluster_of_another_operator__names_it_and_the_missing_option(file, operator):
    joining = f"--rpc-url {file.rpc_url} --platform {file.platform} --reporter http://127.0.0.1:1"
    advice = f"That is {operator}. If it is your account, run `rackstream init` again"

    def init(name, options=""):
        path = file.path.with_name(name) / "rackstream.toml"
        path.parent.mkdir()
        return path, run(f"init --cluster 1 --file {path} {joining} {options}").output

    path, said = init("without")
    assert advice in said
    assert advice in run(f"apply --file {path}").output

    path, said = init("with", f"--account TEST::{operator.index}")
    assert "is not the cluster's operator" not in said
    assert "Send gpus.json to the issuer" in run(f"apply --file {path}").output


def test_samples__rejected_by_a_reporter__fail_the_check(file):
    answer = {"isReady": True, "agent": file.gpus.gpus[0].agent, "rejected": {"a": "too old"}}
    answer |= {"failures": [], "missing": [], "unproven": [], "gpus": len(file.gpus.gpus)}
    with Webhook(lambda: json.dumps(answer)) as agent:
        findings = run_check(machine.check_machine, with_only_service(file, "agent", agent))

    assert verdicts_by_subject(findings)["samples"] == Verdict.BAD


@pytest.mark.parametrize(("behind", "expected"), [(5, {}), (1_800, {"clock": Verdict.BAD})])
def test_clock__behind_the_newest_block__fails_at_30_minutes_but_not_at_5_seconds(behind, expected):
    head = SimpleNamespace(time=int(time.time()) + behind)

    assert verdicts_by_subject(chain._clock(SimpleNamespace(is_public=True), head)) == expected


def test_check_chain__local_chain__node_line_ends_without_the_blocks_age(file):
    """`file` points at the local test chain. The first finding names the node's newest block."""
    node, *_ = run_check(chain.check_chain, file)
    assert str(node).endswith("is the newest")


def test_report__none_for_two_hours__is_bad(file, dispute_setup):
    dispute_setup.post(Figures(cluster_id=1))
    assert verdicts_by_subject(run_check(chain.check_chain, file))["report"] == Verdict.GOOD

    ape.chain.mine(deltatime=2 * 3_600)

    assert verdicts_by_subject(run_check(chain.check_chain, file))["report"] == Verdict.BAD


def test_income__none_comes_for_weeks__says_that_holders_are_warned(file, dispute_setup):
    dispute_setup.post(Figures(cluster_id=1))
    (before,) = run_check(chain.check_income, file)

    ape.chain.mine(deltatime=50 * 86_400)

    (after,) = run_check(chain.check_income, file)
    assert "warning" not in before.text
    assert "Holders see this as a warning" in after.text
    assert verdicts_by_subject([after]) == {"income": Verdict.NOTED}


def test_chain__node_is_down__leaves_the_rest_unchecked(file):
    with Webhook() as node:
        node.status = 500
        file = replace(file, rpc_url=node.http_url, services={})
        found = verdicts_by_subject(asyncio.run(status.examine(file)))
    assert found["node"] == Verdict.BAD
    assert {found[subject] for subject in ("report", "uptime", "gas", "income", "duties")} == {
        Verdict.UNCHECKED
    }


def test_check_chain__reporter_and_platform_urls_are_down__gives_a_remedy_for_both(
    file, dispute_setup, monkeypatch
):
    monkeypatch.setenv("XDG_DATA_HOME", str(file.data))
    with Webhook() as dead:
        dead.status = 502
        file = replace(file, platform=f"{dead.http_url}/platform.json", reporters=(dead.http_url,))
        found = dispute_setup.plan_runner.read(lambda platform: chain.check_chain(file, platform))
    assert {finding.subject for finding in found if finding.remedy} == {"reporters", "platform"}


def test_check_risks__real_money__remarks_on_admin_and_disputes(file, monkeypatch):
    assert run_check(risks.check_risks, file) == []
    monkeypatch.setattr(Deployment, "is_test_money", False)
    assert verdicts_by_subject(run_check(risks.check_risks, file)) == dict.fromkeys(
        ("admin", "disputes"), Verdict.NOTED
    )


def test_alarms__application_and_problem__are_sent_and_only_the_problem_stops_the_heartbeat(file):
    """`hook` receives the messages, and its visits are heartbeats. `admissions` lists one open
    application. A full disk, that application and an exit each send one message."""

    async def until(condition):
        while not condition():  # noqa: ASYNC110
            await asyncio.sleep(0.05)

    async def serve(file, platform):
        alarms = Alarms(file, print)
        alarms.report("chain", [])
        alarms.report("machine", [bad("disk", "is full", "free it")], grace_seconds=0)
        tasks = [asyncio.create_task(loop) for loop in (alarms.watch(platform), alarms.deliver())]
        await until(lambda: len(hook.messages) == 2 and admissions.visits > 2)
        assert hook.visits == 0, "no heartbeat while the disk is full"

        # The heartbeat starts once the disk has room, though the application is still open.
        alarms.report("machine", [good("disk", "has room")])
        await until(lambda: hook.visits)
        await cancel(*tasks)

        # The message about an exit first fails, and then arrives as "Problem: serve".
        for code, verdict in ((500, Verdict.BAD), (200, Verdict.NOTED)):
            hook.status = code
            await alarms.report_exit("the gateway keeps dying")
            assert check_messages(file).verdict == verdict

    with Webhook() as hook, Webhook(lambda: '[{"createdAt": 5}]') as admissions:
        section = f'[notify]\nurls = ["{hook.url}"]\nheartbeat = "{hook.http_url}"\nintervalS = 1'
        file.path.write_text(file.path.read_text() + section)
        (file.data / "admissions.token").write_text("token")
        file = replace(
            with_only_service(file, "admissions", admissions), notify=config.read(file.path).notify
        )
        run_check(serve, file)
        assert "Decide 1 application." in str(run_check(duties.check_duties, file))

    assert hook.titles == ["Problem: disk", "New applications", "Problem: serve"]


@pytest.mark.parametrize(
    "line", ['urls = "json://s3cret"', 'urls = ["s3cret"]', 'heartbeat = "s3cret"', "url = 1", ""]
)
def test_read__wrong_notify_section__is_refused_without_its_secret(path, line):
    path.write_text(f"{path.read_text()}\n[notify]\n{line}\n")
    with pytest.raises(InvalidInput) as refusal:
        config.read(path)
    assert "s3cret" not in str(refusal.value)
