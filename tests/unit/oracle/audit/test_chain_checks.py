"""An audit of waterfalls and holders on a chain where everything happened, and of changed state."""

import json
import os
import subprocess
import sys
from collections.abc import AsyncIterator, Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import httpx
import pytest
from ape import chain, networks
from ape.api import AccountAPI
from click.testing import CliRunner

from rackstream.chain import deployments
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import ClusterShare
from rackstream.chain.platform import Platform
from rackstream.chain.views import AccountState, Block, Log
from rackstream.cli.profile_services import apply_profile
from rackstream.cli.root import rackstream
from rackstream.domain.errors import EventsUnavailable, NotFound
from rackstream.domain.signing.hashing import keccak256
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import Address, ClusterId
from rackstream.oracle.audit.__main__ import main
from rackstream.oracle.audit.checks.finding import AuditFinding, Line, Outcome, Place, Section
from rackstream.oracle.audit.checks.sample_source import SampleSource
from rackstream.oracle.audit.system_audit import AuditResult, SystemAudit
from tests.support.chain.storage import place_of_mapping, read, write
from tests.support.contracts.enforcement import (
    ALL,
    attest_replacement,
    let_take,
    open_registered_share,
)
from tests.support.contracts.income import OpenShare
from tests.support.contracts.revenue import IncomeCluster, open_income_cluster
from tests.support.contracts.scenario import SHARE, USD, Scenario
from tests.support.features.auditing import audited, deployment_of, only_difference

HOUR = 3_600
DAY = 86_400
UINT64 = 2**64 - 1
SERVICE_DUE = keccak256(b"serviceDueUsd6(uint256)")[:4]
CLAIMED_BIT = 192
"""Where a holder's paid out income is in the word with its shares."""


@pytest.fixture(scope="module")
def income_cluster(
    scenario: Scenario, oracle_admin: AccountAPI, customer: AccountAPI, holder: AccountAPI
) -> IncomeCluster:
    """A cluster with lenders, reports in time and late, a dispute window, a draw and its end."""
    income_cluster = open_income_cluster(
        scenario, oracle_admin, customer, holder, tariffUsd6PerKwh=99_991
    )
    system = scenario.system
    income_cluster.senior.accrue(3 * USD, 7, sender=customer)
    income_cluster.receive(20 * USD + 1, at=income_cluster.start + 60)
    income_cluster.distribute(at=income_cluster.start + HOUR + 5)
    income_cluster.report(0, 700)
    income_cluster.receive(5 * USD)
    income_cluster.distribute()
    income_cluster.receive(50 * USD)
    income_cluster.distribute(at=income_cluster.start + 30 * HOUR)
    system.oracle.setDisputeWindow(HOUR, sender=oracle_admin)
    income_cluster.report(1, 900)
    income_cluster.report(2, 300)
    income_cluster.distribute()
    chain.pending_timestamp = income_cluster.start + 32 * HOUR
    system.oracle.finalize(income_cluster.cluster_id, 10, sender=customer)
    income_cluster.receive(100 * USD)
    system.waterfall.drawReserve(
        income_cluster.cluster_id, USD, scenario.trustee, b"\x01" * 32, sender=scenario.trustee
    )
    income_cluster.share.claim(sender=holder)
    system.registry.retire(income_cluster.cluster_id, sender=scenario.issuer)
    income_cluster.receive(9 * USD, at=income_cluster.start + 5 * DAY)
    income_cluster.distribute()
    return income_cluster


@pytest.fixture(scope="module")
def open_share(
    income_cluster: IncomeCluster,
    scenario: Scenario,
    holder: AccountAPI,
    other_holder: AccountAPI,
    relayer: AccountAPI,
    keeper: AccountAPI,
    customer: AccountAPI,
    admin: AccountAPI,
    deployer: AccountAPI,
) -> OpenShare:
    """A share with transfers, assigned income, claims, and a recovered wallet whose replacement was
    its payee.
    """
    held_share = open_registered_share(scenario, deployer)
    share = held_share.share
    scenario.issue(share, [holder, other_holder], [900 * SHARE, 600 * SHARE])
    attest_replacement(scenario, holder, relayer)
    let_take(scenario, admin, keeper, customer)
    share.encumber(keeper, 400 * SHARE, sender=holder)
    share.assignIncome(keeper, 300 * SHARE, other_holder, sender=holder)
    share.encumber(customer, 100 * SHARE, sender=holder)
    share.assignIncome(customer, 60 * SHARE, relayer, sender=holder)
    held_share.fund(100 * USD)
    chain.mine(timestamp=int(chain.pending_timestamp) + 40_000)
    share.transfer(other_holder, 77 * SHARE + 1, sender=holder)
    share.burn(50 * SHARE, sender=other_holder)
    held_share.fund(7 * USD + 3)
    chain.mine(timestamp=int(chain.pending_timestamp) + 20_000)
    share.claim(sender=other_holder)
    share.claimAssigned(holder, other_holder, sender=keeper)
    share.setFrozenTokens(holder, ALL, sender=deployer)
    share.recover(holder, relayer, sender=deployer)
    share.setFrozenTokens(relayer, 0, sender=deployer)
    chain.mine(timestamp=int(chain.pending_timestamp) + 9_000)
    share.claimAssigned(relayer, relayer, sender=keeper)
    share.release(relayer, 70 * SHARE, sender=customer)
    chain.mine(timestamp=int(chain.pending_timestamp) + 9_000)
    return held_share


def add_in_storage(contract: Any, key: str, *, word_ending_in: int, amount: int) -> None:
    """Add to the word of a mapping's entry whose lowest 64 bits are `word_ending_in`."""
    place = place_of_mapping(contract, key, lambda word: word & UINT64 == word_ending_in)
    write(contract, key, place, read(contract, key, place) + amount)


async def test_run__nothing_changed__everything_agrees(scenario, open_share):
    """No samples are given, so only the reports stay unchecked."""
    result = await audited(scenario.system)
    assert not result.of(Outcome.DIFFERS), result.of(Outcome.DIFFERS)
    assert {finding.section for finding in result.of(Outcome.UNCHECKED)} == {Section.REPORTS}
    # These minimums guard against an audit that agrees because it compares nothing.
    assert result.counts(Section.WATERFALL)[Outcome.AGREES] >= 8
    assert result.counts(Section.HOLDERS)[Outcome.AGREES] >= 7


@pytest.mark.parametrize("name", ["share", "waterfall"])
async def test_run__a_contract_lacks_a_unit__names_the_amounts_but_passes_a_surplus(
    scenario, income_cluster, open_share, name
):
    """The share has paid claims, assigned income and a recovered wallet. The waterfall's dollars
    belong to a cluster that is not audited."""
    stablecoin = scenario.system.stablecoin
    holder = str({"share": open_share.share, "waterfall": scenario.system.waterfall}[name].address)
    held = stablecoin.balanceOf(holder)

    add_in_storage(stablecoin, holder, word_ending_in=held, amount=-1)
    found, line = only_difference(await audited(scenario.system, clusters=[open_share.cluster_id]))
    add_in_storage(stablecoin, holder, word_ending_in=held - 1, amount=2)

    assert line == Line("held", held, held - 1)
    assert holder in found.remedy
    assert not (await audited(scenario.system)).of(Outcome.DIFFERS)


async def test_run__a_holders_paid_out_income_changed__names_the_holder_and_its_last_transaction(
    scenario, open_share, other_holder
):
    """The test adds one unit to the holder's claimed total, directly in the contract's storage."""
    share = open_share.share
    address = str(other_holder.address)
    state = share.accountState(address)
    add_in_storage(share, address, word_ending_in=state.balance, amount=1 << CLAIMED_BIT)
    assert share.accountState(address).claimedUsd6 == state.claimedUsd6 + 1

    found, line = only_difference(await audited(scenario.system))
    assert found.subject == f"cluster {open_share.cluster_id}, holder {address}"
    assert line.name == "paid out"
    assert line.found == state.claimedUsd6 + 1
    assert found.place.tx_hash is not None


async def test_run__a_distribution_by_wrong_totals__names_its_lines_block_and_transaction(
    scenario, income_cluster
):
    """The test adds $1 to the received total, directly in the contract's storage."""
    key = "0x" + income_cluster.cluster_id.to_bytes(32).hex()
    state = income_cluster.state
    add_in_storage(income_cluster.waterfall, key, word_ending_in=state.received, amount=USD)
    receipt = income_cluster.distribute()

    result = await audited(scenario.system)
    wrong = next(
        finding for finding in result.of(Outcome.DIFFERS) if "distribution" in finding.subject
    )
    assert wrong.place.block == receipt.block_number
    assert wrong.place.tx_hash == bytes.fromhex(receipt.txn_hash[2:])
    assert "holders" in [line.name for line in wrong.lines if not line.agrees]


class NodeWithHigherDue(ChainClient):
    """A node on which lenders are due a dollar more at the end of `at_block`."""

    at_block = 0

    async def call(self, to: Address, data: bytes, **options: Any) -> bytes:
        answer = await super().call(to, data, **options)
        if data.startswith(SERVICE_DUE) and options["block"] == self.at_block:
            return (int.from_bytes(answer) + USD).to_bytes(32)
        return answer


async def test_run__lender_is_due_more_later_in_the_same_block__agrees(scenario, income_cluster):
    income_cluster.receive(50 * USD)
    client = NodeWithHigherDue(str(networks.active_provider.http_uri), chain_id=int(chain.chain_id))
    client.at_block = income_cluster.distribute().block_number
    try:
        result = await SystemAudit(Platform(client, deployment_of(scenario.system))).run()
    finally:
        await client.close()
    assert not result.of(Outcome.DIFFERS), result.of(Outcome.DIFFERS)


@pytest.fixture
def run_audit(
    scenario: Scenario,
    open_share: OpenShare,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> Callable[..., int]:
    """`rackstream audit` on ape's chain, as a function that returns its exit status."""
    record = deployment_of(scenario.system)
    deployments.save(tmp_path, record)
    monkeypatch.setenv("RACKSTREAM_CHAIN_ID", str(record.chain_id))
    monkeypatch.setenv("RACKSTREAM_RPC_URL", str(networks.active_provider.http_uri))
    monkeypatch.setenv("RACKSTREAM_DEPLOYMENTS_DIR", str(tmp_path))

    def run(*arguments: str) -> int:
        monkeypatch.setattr(sys, "argv", ["rackstream audit", *arguments])
        return main()

    return run


def test_main__everything_agrees__says_so_and_lists_what_was_not_checked(run_audit, capsys):
    assert run_audit() == 0
    output = capsys.readouterr().out

    assert "Everything that could be checked agrees." in output
    assert "reports: no samples were given" in output
    assert "--reporter URL" in output
    assert "transaction 0x" in output


def test_audit__only_a_node_is_named__finds_the_chain(run_audit, monkeypatch):
    # `run_audit` has set the environment, and the command adds to it.
    monkeypatch.setattr(os, "environ", dict(os.environ))
    del os.environ["RACKSTREAM_CHAIN_ID"]
    plain = dict(os.environ)
    url = plain.pop("RACKSTREAM_RPC_URL")

    assert run_audit(*apply_profile("audit", [])[0]) == 0
    monkeypatch.setattr(os, "environ", plain)
    assert run_audit(*apply_profile("audit", ["--rpc-url", url])[0]) == 0


def test_audit__no_usable_node__has_status_2():
    assert CliRunner().invoke(rackstream, ["audit", "--rpc-url", "nowhere"]).exit_code == 2


def test_main__reader_stops_early__ends_quietly_with_the_result(run_audit):
    # `run_audit` has set the environment.
    read_end, write_end = os.pipe()
    os.close(read_end)
    with os.fdopen(write_end, "w") as closed:
        done = subprocess.run(
            [sys.executable, "-m", "rackstream", "audit", "--json"],
            stdout=closed, stderr=subprocess.PIPE, text=True, check=False,
        )  # fmt: skip
    assert done.returncode == 0
    assert done.stderr == ""


def test_main__a_holders_figure_changed__has_status_1_and_both_values_in_json(
    run_audit, open_share, other_holder, capsys
):
    """The test removes one unit of the holder's shares, directly in the contract's storage."""
    share = open_share.share
    address = str(other_holder.address)
    balance = share.balanceOf(address)
    add_in_storage(share, address, word_ending_in=balance, amount=-1)

    assert run_audit("--json", "--cluster", str(open_share.cluster_id)) == 1
    result = json.loads(capsys.readouterr().out)
    assert not result["agrees"]
    (wrong,) = [finding for finding in result["findings"] if finding["outcome"] == "differs"]
    line = next(line for line in wrong["lines"] if not line["agrees"])
    assert line["name"] == "shares"
    assert line["computed"] == str(balance)
    assert line["found"] == str(balance - 1)


def test_main__unknown_cluster__has_status_2_and_the_reason(run_audit, capsys):
    assert run_audit("--cluster", "99") == 2
    assert "cluster 99 is not known" in capsys.readouterr().err


def test_main__node_down__has_status_2_and_the_reason(run_audit, monkeypatch, capsys):
    monkeypatch.setenv("RACKSTREAM_RPC_URL", "http://127.0.0.1:9")
    assert run_audit() == 2
    assert "cannot be reached" in capsys.readouterr().err


class NodeWithoutOldEvents(ChainClient):
    """A node that has deleted old events."""

    async def past_logs(self, **wanted: Any) -> AsyncIterator[Log]:
        raise EventsUnavailable("node.example", wanted["from_block"], "history pruned")
        yield  # makes it an iterator


def test_main__node_fails_midway__has_status_2_and_does_not_agree(run_audit, monkeypatch, capsys):
    async def fail(*_):
        raise EventsUnavailable("node.example", 1, "history pruned")

    monkeypatch.setattr("rackstream.oracle.audit.checks.reports.read_disputes", fail)

    assert run_audit() == 2
    assert "it stopped early" in capsys.readouterr().out.splitlines()[-1]
    assert run_audit("--json") == 2
    assert json.loads(capsys.readouterr().out)["agrees"] is False


def test_main__no_reporter_answers__has_status_2(run_audit):
    assert run_audit("--reporter", "http://127.0.0.1:9") == 2


async def test_run__node_without_old_events__lists_each_section_with_the_reason(
    scenario, open_share
):
    url = str(networks.active_provider.http_uri)
    client = NodeWithoutOldEvents(url, chain_id=int(chain.chain_id))
    try:
        result = await SystemAudit(Platform(client, deployment_of(scenario.system))).run()
    finally:
        await client.close()
    deployed = set(Section) - {Section.MODELS, Section.FINANCING, Section.SHARE_LOANS}

    assert {finding.section for finding in result.of(Outcome.UNCHECKED)} == deployed
    assert len(result.findings) == len(deployed)
    assert all("history pruned" in finding.reason for finding in result.findings)
    assert all("RACKSTREAM_RPC_URL" in finding.remedy for finding in result.findings)


def test_to_json__nothing_could_be_checked__does_not_agree():
    block = Block(number=1, time=2, hash=bytes(32), parent_hash=bytes(32), base_fee=0)
    unchecked = AuditFinding(Section.REPORTS, "all", Place(), reason="no samples")
    checked = AuditFinding(Section.HOLDERS, "one", Place(), [Line("shares", computed=1, found=1)])
    nothing_checked = AuditResult(chain_id=1, block=block, clusters=[], findings=[unchecked])
    partly_checked = replace(nothing_checked, findings=[unchecked, checked])

    assert not nothing_checked.to_json()["agrees"]
    assert partly_checked.to_json()["agrees"]


async def test_sample_source__wrong_answers__are_not_kept_and_the_next_reporter_is_asked(tmp_path):
    """Each reporter is named after its answer. Only the right answer is cached for the last
    call."""
    record = GpuRecord("GPU-1", Address("0x" + "1" * 40), 0, 9_000, 1_000)
    gpus = GpuSet(ClusterId(1), [record])
    right = gpus.to_manifest().encode()
    answers = {"login": b"<html>Log in</html>", "wrong": b"{}", "right": right}

    def answer(request: httpx.Request) -> httpx.Response:
        return httpx.Response(200, content=answers[request.url.host])

    async def read(*reporters: str) -> bytes:
        async with httpx.AsyncClient(transport=httpx.MockTransport(answer)) as client:
            source = SampleSource(
                tmp_path, [f"http://{reporter}" for reporter in reporters], client
            )
            return await source.gpus(gpus.cluster_id, gpus.root)

    with pytest.raises(NotFound, match=r"login: .*JSON"):
        await read("login")
    # It is shown as what the reporter says, but not kept.
    assert await read("wrong") == b"{}"
    assert await read("login", "wrong", "right") == right
    assert await read() == right


async def test_run__node_answers_once_with_a_later_time__agrees(
    income_cluster, scenario, monkeypatch
):
    """The first answer shows too much earned income, as it would at a later time."""
    exact = ClusterShare.account_state
    pending_excess = [1 << 80]

    async def late(share: ClusterShare, owner: Address, *, block: int) -> AccountState:
        state = await exact(share, owner, block=block)
        return (
            replace(state, earned=state.earned + pending_excess.pop()) if pending_excess else state
        )

    monkeypatch.setattr(ClusterShare, "account_state", late)

    result = await audited(scenario.system, clusters=[ClusterId(income_cluster.cluster_id)])

    assert not pending_excess
    assert not result.of(Outcome.DIFFERS)
