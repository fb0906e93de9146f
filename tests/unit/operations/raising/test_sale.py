"""sale.py, subscriptions.py: from a sponsor's file to a cluster that was paid for, and refunds."""

from __future__ import annotations

import io
import shutil
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import click
import pytest
from ape import chain
from ape.api import AccountAPI
from rich.console import Console

from rackstream.chain import roles
from rackstream.cli.console.investor_verbs import InvestorConsole
from rackstream.deployment.financing_contracts import NoVehicle, deploy_vehicle, vehicle_of
from rackstream.deployment.record import Record
from rackstream.deployment.role_holders import members_of
from rackstream.errors import ConfigurationError, DeploymentError, InvalidInput, RackstreamError
from rackstream.features.clusters import cluster_file, spec_changes
from rackstream.features.clusters import plans as cluster_plans
from rackstream.features.clusters.cluster_file import ClusterFile
from rackstream.features.offerings.contract import OfferingState
from rackstream.formatting import utc
from rackstream.operations import clusters, orders
from rackstream.operations.commands import borrow as borrow_command
from rackstream.operations.commands import refund as refund_command
from rackstream.operations.commands import subscribe as subscribe_command
from rackstream.operations.raising import offering_views, sale, subscriptions
from rackstream.operations.raising.offering_refusals import OfferingRefused
from tests.support.offered import SPONSORS_FILE
from tests.support.oracle import Figures, ReporterGroup, let_name_reporters, reporter_keys
from tests.support.raising import DAY
from tests.support.scenario import (
    EPOCH_SECONDS,
    SHARE,
    USD,
    Scenario,
    travel_to,
    travel_to_epoch,
)


@pytest.fixture(scope="module")
def scenario(
    record: Record,
    deployer: AccountAPI,
    registrar: AccountAPI,
    kyc_provider: AccountAPI,
    issuer: AccountAPI,
    operator: AccountAPI,
    trustee: AccountAPI,
) -> Scenario:
    return Scenario(record.system(), deployer, registrar, kyc_provider, issuer, operator, trustee)


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory, record: Record) -> ClusterFile:
    """Open for ten days, delivered within a hundred."""
    path = tmp_path_factory.mktemp("sponsor") / "cluster.toml"
    path.write_text(SPONSORS_FILE)
    path.with_name("prospectus.pdf").write_bytes(b"the prospectus")
    cluster = cluster_file.read(path)
    assert cluster.offering is not None
    now = int(chain.pending_timestamp)
    terms = replace(cluster.offering.sale, closes_at=now + 10 * DAY, deliver_by=now + 100 * DAY)
    return replace(cluster, offering=replace(cluster.offering, sale=terms))


@pytest.fixture(scope="module")
def offered(
    record: Record,
    cluster: ClusterFile,
    issuer: AccountAPI,
    trustee: AccountAPI,
    registrar: AccountAPI,
) -> int:
    """The id of a cluster that investors can subscribe to. Its sponsor is the issuer."""
    parties = (issuer.address, trustee.address, registrar)
    first = sale.offer(record, cluster, *parties)
    assert first.done == (
        "Vehicle deployed",
        "registered",
        "share deployed",
        "share registered",
        "trustee appointed",
    )
    assert not first.is_constituted
    assert sale.offer(record, cluster, *parties).done == ()
    plan = sale.plan_of(cluster)
    assert sale.constitute(record, first.cluster_id, plan, issuer)
    assert not sale.constitute(record, first.cluster_id, plan, issuer)
    last = sale.offer(record, cluster, *parties)
    assert (last.cluster_id, last.vehicle) == (first.cluster_id, first.vehicle)
    assert (last.done, last.is_constituted) == (("funding opened",), True)
    return first.cluster_id


@pytest.fixture
def copied(record: Record, offered: int, tmp_path: Path) -> Record:
    """A test's own record, for the shares that it deploys."""
    shutil.copy(record.path, tmp_path)
    return Record(tmp_path)


def subscribe(
    scenario: Scenario, record: Record, cluster_id: int, investor: AccountAPI, shares: int
) -> int:
    scenario.give_usd(investor, shares * 100 * USD)
    return subscriptions.subscribe(record, cluster_id, shares, investor.address, investor)


def measure(group: ReporterGroup, cluster_id: int, hours: list[Figures]) -> None:
    """Report the cluster's next epochs."""
    for figures in hours:
        epoch = int(group.oracle.nextEpoch(cluster_id))
        end = (epoch + 1) * EPOCH_SECONDS
        group.post_at(max(int(chain.pending_timestamp), end), group.report(epoch, figures))


def test_offer__file_of_the_sponsor__fixes_its_terms_and_loans(
    record: Record, cluster: ClusterFile, offered: int, issuer: AccountAPI
) -> None:
    view = offering_views.read_offering(record, offered)
    vehicle = vehicle_of(record, offered)

    assert cluster.offering is not None
    assert (view.state, view.terms) == (OfferingState.OPEN, cluster.offering.sale)
    assert vehicle.sponsor() == issuer.address
    assert len(vehicle.facilities()) == 2
    assert [one.cluster_id for one in offering_views.read_offerings(record)] == [offered]


def test_offer__other_terms_than_the_sponsor_fixed__leaves_the_funding_closed(
    copied: Record,
    cluster: ClusterFile,
    issuer: AccountAPI,
    trustee: AccountAPI,
    registrar: AccountAPI,
) -> None:
    cluster = replace(cluster, authorised_shares=1_900 * SHARE)
    plan = sale.plan_of(cluster)
    parties = (issuer.address, trustee.address, registrar)
    cluster_id = sale.offer(copied, cluster, *parties).cluster_id
    dearer = replace(plan, sale=replace(plan.sale, price_usd6=101 * USD), loans=plan.loans[:1])
    sale.constitute(copied, cluster_id, dearer, issuer)

    with pytest.raises(DeploymentError, match="than this file's: priceUsd6, loans"):
        sale.offer(copied, cluster, *parties)

    assert copied.system().registry.cluster(cluster_id).status == 1
    right = replace(cluster, offering=dearer)
    assert sale.offer(copied, right, *parties).done == ("funding opened",)


def test_offer__date_that_has_passed__is_refused_before_anything(
    record: Record, cluster: ClusterFile, registrar: AccountAPI
) -> None:
    assert cluster.offering is not None
    terms = replace(cluster.offering.sale, closes_at=int(chain.pending_timestamp) - 1)
    late = replace(cluster, offering=replace(cluster.offering, sale=terms), authorised_shares=10)
    before = chain.blocks.height

    with pytest.raises(InvalidInput, match="closesAt is"):
        sale.offer(record, late, registrar.address, registrar.address, registrar)
    with pytest.raises(ConfigurationError, match=r"no section \[offering\]"):
        sale.offer(
            record, replace(cluster, offering=None), registrar.address, registrar.address, registrar
        )

    assert chain.blocks.height == before


def test_offer__wrong_signer_or_file__deploys_nothing(copied, cluster, registrar, keeper):
    other = replace(cluster, name="Other")
    misplaced = replace(other, gpus=SimpleNamespace(cluster_id=99))
    before = chain.blocks.height

    for file, signer, words in (
        (other, keeper, f"{keeper.address} is not the registrar"),
        (replace(other, authorised_shares=2**63), registrar, "AuthorisedSharesOutOfRange"),
        (misplaced, registrar, "manifest is for cluster 99"),
    ):
        with pytest.raises(RackstreamError, match=words):
            sale.offer(copied, file, None, None, signer)
        assert chain.blocks.height == before


def test_offer__interrupted_after_the_vehicle__uses_it(copied, cluster, issuer, registrar):
    left = deploy_vehicle(copied.system(), issuer, registrar)
    deploy_vehicle(copied.system(), registrar, registrar)

    found = sale.offer(copied, replace(cluster, name="Other"), issuer.address, None, registrar)
    third = sale.offer(copied, replace(cluster, name="Third"), issuer.address, None, registrar)

    assert found.vehicle == left.address != third.vehicle
    assert "Vehicle deployed" not in found.done


def test_borrow__before_acceptance__needs_the_flag(
    record, offered, records, accounts, issuer, keeper, capsys
):
    options = {
        "account": f"TEST::{[one.address for one in accounts].index(issuer.address)}",
        "cluster_id": offered,
        "rank": 1,
        "principal": 1_000 * USD,
        "rate_bps": 100,
        "periods": 12,
        "repayment": "level",
        "lend_until": int(chain.pending_timestamp) + 100 * DAY,
        "grace_days": 60,
        "payee": keeper.address,
        "agent": keeper.address,
        "yes": True,
        "deployments": records,
    }
    before = chain.blocks.height

    with pytest.raises(DeploymentError, match=r"0 of \d+ GPUs are accepted.*--before-acceptance"):
        borrow_command.cli.callback(**options)

    assert chain.blocks.height == before
    borrow_command.cli.callback(**options, before_acceptance=True)
    assert "waits for the trustee" in capsys.readouterr().out


def test_constitute__by_somebody_else__names_the_sponsor(
    copied: Record, cluster: ClusterFile, issuer: AccountAPI, registrar: AccountAPI
) -> None:
    other = replace(cluster, authorised_shares=1_800 * SHARE)
    parties = (issuer.address, registrar.address, registrar)
    cluster_id = sale.offer(copied, other, *parties).cluster_id

    with pytest.raises(OfferingRefused, match=f"the sponsor is {issuer.address}"):
        sale.constitute(copied, cluster_id, sale.plan_of(other), registrar)


def test_offer__equal_rack_with_another_name__is_another_cluster(
    copied: Record,
    offered: int,
    cluster: ClusterFile,
    issuer: AccountAPI,
    trustee: AccountAPI,
    keeper: AccountAPI,
    registrar: AccountAPI,
) -> None:
    second = replace(cluster, name="Raised 2", symbol="RAISED2")

    found = sale.offer(copied, second, issuer.address, keeper.address, registrar)

    assert found.cluster_id != offered
    assert not found.is_constituted
    assert members_of(copied, roles.over(roles.TRUSTEE, offered)) == [trustee.address]
    with pytest.raises(DeploymentError, match=f"describe cluster {offered}: .* name or symbol"):
        sale.require_same_cluster(copied, offered, second)
    sale.require_same_cluster(copied, found.cluster_id, second)


def test_offer__open_cluster_with_other_terms_or_trustee__is_refused_unchanged(
    record: Record,
    offered: int,
    cluster: ClusterFile,
    trustee: AccountAPI,
    keeper: AccountAPI,
    registrar: AccountAPI,
) -> None:
    plan = sale.plan_of(cluster)
    cheaper = replace(cluster, offering=replace(plan, sale=replace(plan.sale, price_usd6=USD)))
    before = chain.blocks.height

    with pytest.raises(DeploymentError, match="other terms than this file's: priceUsd6"):
        sale.offer(record, cheaper, None, None, registrar)
    with pytest.raises(DeploymentError, match=f"is {trustee.address}, not {keeper.address}"):
        sale.offer(record, cluster, None, keeper.address, registrar)

    assert chain.blocks.height == before


def test_offer__repeated_without_the_parties__keeps_those_on_chain(
    copied: Record,
    cluster: ClusterFile,
    issuer: AccountAPI,
    trustee: AccountAPI,
    registrar: AccountAPI,
) -> None:
    other = replace(cluster, name="Raised 3")
    first = sale.offer(copied, other, issuer.address, trustee.address, registrar)
    assert sale.offer(copied, other, None, None, registrar).done == ()
    sale.constitute(copied, first.cluster_id, sale.plan_of(other), issuer)

    last = sale.offer(copied, other, None, None, registrar)

    assert (last.cluster_id, last.done) == (first.cluster_id, ("funding opened",))
    role = roles.over(roles.TRUSTEE, first.cluster_id)
    assert members_of(copied, role) == [trustee.address]


def test_cancel__by_the_sponsor__refunds_everybody(
    scenario: Scenario,
    record: Record,
    offered: int,
    holder: AccountAPI,
    issuer: AccountAPI,
    keeper: AccountAPI,
) -> None:
    scenario.attest(holder)
    subscribe(scenario, record, offered, holder, 20)
    with pytest.raises(OfferingRefused, match="only the sponsor or the trustee of cluster"):
        sale.cancel(record, offered, keeper)

    sale.cancel(record, offered, issuer)

    refunds = list(subscriptions.refund_all(record, offered, keeper))
    assert [one.text for one in refunds] == [f"$2,000.000000 paid to {holder.address}"]
    with pytest.raises(OfferingRefused, match="failed; subscribers get their money back"):
        sale.cancel(record, offered, issuer)


def test_subscribe__investor_whom_a_rule_refuses__learns_the_rule_and_what_would_pass(
    scenario: Scenario,
    record: Record,
    offered: int,
    holder: AccountAPI,
    other_holder: AccountAPI,
    newcomer: AccountAPI,
) -> None:
    scenario.attest(holder)
    scenario.attest(other_holder, country=408)
    before = chain.blocks.height

    def refusal(investor: AccountAPI, shares: int) -> str:
        with pytest.raises(OfferingRefused) as refused:
            subscriptions.subscribe(record, offered, shares, investor.address, investor)
        return str(refused.value)

    assert "is not admitted as an investor's wallet" in refusal(newcomer, 10)
    assert "must hold at least 10: 10 or more would pass" in refusal(holder, 9)
    assert "at most 900 in all wallets: up to 900 in all would pass" in refusal(holder, 901)
    assert "country 408 (ISO 3166-1), which this share excludes" in refusal(other_holder, 10)
    assert "1,501 shares are not to be had: 1,500 are left" in refusal(holder, 1_501)
    assert chain.blocks.height == before


def test_subscribe__without_the_money__is_refused_with_the_price(
    scenario: Scenario, record: Record, offered: int, holder: AccountAPI
) -> None:
    scenario.attest(holder)

    with pytest.raises(DeploymentError, match=r"subscription needs \$1,000\.000000"):
        subscriptions.subscribe(record, offered, 10, holder.address, holder)


def test_subscribe__repeated__asks_before_it_pays_again(
    scenario: Scenario,
    record: Record,
    offered: int,
    holder: AccountAPI,
    records: Path,
    accounts: list[AccountAPI],
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    scenario.attest(holder)
    scenario.give_usd(holder, 6_000 * USD)
    alias = f"TEST::{[one.address for one in accounts].index(holder.address)}"

    def run(*, yes: bool, shares: int = 20, in_all: bool = False) -> None:
        command = subscribe_command.cli.callback
        assert command is not None
        command(
            account=alias,
            cluster_id=offered,
            shares=shares,
            in_all=in_all,
            investor=None,
            yes=yes,
            deployments=records,
        )

    run(yes=False)
    said = capsys.readouterr().out
    assert "nobody can sell or transfer shares until the cluster is live" in said
    assert "retail investors cannot sell or transfer before 2031-01-01" in said
    monkeypatch.setattr("sys.stdin", io.StringIO("n\n"))
    with pytest.raises(click.Abort):
        run(yes=False)

    assert "has already subscribed to 20 shares" in capsys.readouterr().out
    assert subscriptions.subscribed(record, offered, holder.address) == 20
    run(yes=True)
    assert subscriptions.subscribed(record, offered, holder.address) == 40
    for shares in (50, 50, 20):
        run(yes=True, shares=shares, in_all=True)
        assert subscriptions.subscribed(record, offered, holder.address) == 50


def test_withdraw__subscription__is_paid_back_until_two_days_before_the_end(
    scenario: Scenario, record: Record, offered: int, holder: AccountAPI
) -> None:
    scenario.attest(holder)
    coin = record.system().stablecoin
    assert subscribe(scenario, record, offered, holder, 20) == 2_000 * USD

    assert subscriptions.withdraw(record, offered, holder) == (20, 2_000 * USD)

    assert coin.balanceOf(holder) == 2_000 * USD
    with pytest.raises(OfferingRefused, match=f"{holder.address} has no subscription"):
        subscriptions.withdraw(record, offered, holder)
    subscribe(scenario, record, offered, holder, 20)
    travel_to(offering_views.read_offering(record, offered).terms.closes_at - 2 * DAY)
    with pytest.raises(OfferingRefused, match="could be withdrawn until"):
        subscriptions.withdraw(record, offered, holder)


def test_refund__too_few_shares_sold__everybody_gets_everything(
    scenario: Scenario,
    record: Record,
    offered: int,
    holder: AccountAPI,
    other_holder: AccountAPI,
    keeper: AccountAPI,
    accounts: list[AccountAPI],
    records: Path,
) -> None:
    scenario.attest(holder, other_holder)
    subscribe(scenario, record, offered, holder, 700)
    subscribe(scenario, record, offered, other_holder, 49)
    with pytest.raises(OfferingRefused, match="has nothing to get back"):
        subscriptions.refund(record, offered, holder.address, keeper)
    travel_to(offering_views.read_offering(record, offered).terms.closes_at)

    system, transfer_agent = record.system(), accounts[6]
    orders.freeze(system, offered, holder.address, orders.WHOLE, b"\1" * 32, transfer_agent)

    frozen, paid = subscriptions.refund_all(record, offered, keeper)

    assert frozen.has_failed
    assert f"{holder.address} is frozen by a legal order" in frozen.text
    refund_everybody = refund_command.cli.callback
    assert refund_everybody is not None
    with pytest.raises(click.ClickException, match=r"1 of 1 refunds failed:\n.*is frozen"):
        refund_everybody(
            account=None,
            cluster_id=offered,
            investor=None,
            everybody=True,
            deployments=records,
        )
    assert paid.text == f"$4,900.000000 paid to {other_holder.address}"
    orders.unfreeze(system, offered, holder.address, 0, transfer_agent)
    assert subscriptions.refund(record, offered, holder.address, keeper) == (
        70_000 * USD,
        holder.address,
    )
    assert list(subscriptions.refund_all(record, offered, keeper)) == []
    assert offering_views.read_offering(record, offered).escrow_usd6 == 0
    with pytest.raises(OfferingRefused, match="failed; subscribers get their money back"):
        sale.allot(record, offered, keeper)


def test_pay_supplier__sold_installed_and_tested__pays_half_and_half(
    scenario: Scenario,
    record: Record,
    offered: int,
    admin: AccountAPI,
    oracle_admin: AccountAPI,
    trustee: AccountAPI,
    holder: AccountAPI,
    other_holder: AccountAPI,
    keeper: AccountAPI,
    compliance: AccountAPI,
) -> None:
    system = record.system()
    scenario.attest(holder, other_holder)
    subscribe(scenario, record, offered, holder, 900)
    subscribe(scenario, record, offered, other_holder, 100)
    with pytest.raises(OfferingRefused, match="possible while shares are being allotted"):
        sale.allot(record, offered, keeper)
    travel_to(offering_views.read_offering(record, offered).terms.closes_at)
    # One investor loses the attestation between paying and the allotment.
    system.identity.revokeWallet(other_holder, sender=compliance)

    allotment = sale.allot(record, offered, keeper)
    assert allotment.issued == {holder.address: 900}
    assert list(allotment.refused) == [other_holder.address]
    assert "is not admitted" in allotment.refused[other_holder.address]
    travel_to(int(chain.pending_timestamp) + 7 * DAY)
    assert subscriptions.refund(record, offered, other_holder.address, keeper)[0] == 10_000 * USD

    first = sale.pay_supplier(record, offered, keeper)
    assert (first.amount_usd6, first.passed, first.accepted_gpus) == (45_000 * USD, None, 0)
    with pytest.raises(OfferingRefused, match="nothing is due to the payee"):
        sale.pay_supplier(record, offered, keeper)

    vehicle = vehicle_of(record, offered)
    with pytest.raises(OfferingRefused, match="serial numbers are not registered yet"):
        sale.go_live(record, vehicle, offered, b"\x33" * 32, trustee)
    change = record.read(lambda on: spec_changes.prepare(on, offered, {"gpuSetRoot": b"\x11" * 32}))
    record.send(trustee, cluster_plans.schedule_spec, change)
    travel_to_epoch(change.from_epoch)
    assert sale.go_live(record, vehicle, offered, b"\x33" * 32, trustee)
    assert not sale.go_live(record, vehicle, offered, b"\x33" * 32, trustee)
    assert sale.warn_of_late_test(record, vehicle, offered) is None

    let_name_reporters(system, oracle_admin, admin)
    keys = tuple(reporter_keys(1))
    system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    group = ReporterGroup(system.oracle, keys, keeper)
    dead = Figures(offered, available=0, busy=0, billable=0)
    measure(group, offered, [dead, dead])
    waiting = sale.pay_supplier(record, offered, keeper)
    assert (waiting.amount_usd6, waiting.passed) == (0, None)
    assert waiting.failing_until is not None
    travel_to(waiting.failing_until)
    failed = sale.pay_supplier(record, offered, keeper)
    assert (failed.amount_usd6, failed.passed, failed.failing_until) == (0, False, None)
    measure(group, offered, [Figures(offered), Figures(offered)])

    second = sale.pay_supplier(record, offered, keeper)
    assert (second.amount_usd6, second.passed, second.accepted_gpus) == (45_000 * USD, True, 8)
    assert system.stablecoin.balanceOf(second.payee) == 90_000 * USD
    assert offering_views.read_offering(record, offered).escrow_usd6 == 0


def test_warn_of_late_test__live_in_the_last_hours__names_the_date_to_postpone(
    scenario: Scenario,
    record: Record,
    offered: int,
    holder: AccountAPI,
    keeper: AccountAPI,
    trustee: AccountAPI,
) -> None:
    scenario.attest(holder)
    subscribe(scenario, record, offered, holder, 900)
    terms = offering_views.read_offering(record, offered).terms
    travel_to(terms.closes_at)
    sale.allot(record, offered, keeper)
    vehicle = vehicle_of(record, offered)
    change = record.read(lambda on: spec_changes.prepare(on, offered, {"gpuSetRoot": b"\x11" * 32}))
    record.send(trustee, cluster_plans.schedule_spec, change)
    travel_to(terms.deliver_by - 2 * EPOCH_SECONDS)
    assert sale.go_live(record, vehicle, offered, b"\x33" * 32, trustee)

    warning = sale.warn_of_late_test(record, vehicle, offered)

    assert warning is not None
    assert f"accepted by {utc(terms.deliver_by)}" in warning


def test_vehicle_of__cluster_of_an_issuer__has_none(scenario: Scenario, record: Record) -> None:
    cluster_id = scenario.register_cluster()

    with pytest.raises(NoVehicle, match="issues the shares itself"):
        vehicle_of(record, cluster_id)
    assert clusters.require_cluster(record.system(), cluster_id).status == 1


def test_offerings__in_the_console__show_progress_and_money(
    scenario: Scenario,
    record: Record,
    offered: int,
    holder: AccountAPI,
    records: Path,
    capsys: pytest.CaptureFixture[str],
) -> None:
    scenario.attest(holder)
    subscribe(scenario, record, offered, holder, 20)
    verbs = InvestorConsole(records, Console(width=160)).verbs()

    verbs["offerings"]()
    verbs["offering"](offered)
    verbs["offering"](99)

    said = capsys.readouterr().out
    assert "can raise it to $0.100000 a kWh" in said
    assert "loan 2, repaid before the holders earn: at most $50,000.000000 at up to 0.00 %" in said
    assert "open for subscriptions" in said
    assert "20 by 1 investors" in said
    assert "$2,000.00" in said
    assert "cluster 99 is not known" in said
