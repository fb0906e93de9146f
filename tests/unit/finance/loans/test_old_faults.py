"""Commands, pages and keeper guard against the faults of a whole deployment of release 0.3.0."""

import asyncio
from types import SimpleNamespace

import pytest
from ape import chain
from prometheus_client import CollectorRegistry, generate_latest

from rackstream.chain import roles
from rackstream.chain.contract_releases import load
from rackstream.domain.formatting import utc
from rackstream.finance.loans.tasks import LoanWatch
from rackstream.finance.offerings.tasks import DeliveryWatch, LostWalletTasks, OfferingTasks
from rackstream.kit.tasks import TaskContext
from rackstream.own.clusters import tasks as cluster_tasks
from rackstream.own.clusters.reader import registry as cluster_registry
from rackstream.own.clusters.reader.registry import late_test_warning
from tests.support.chain.containers import container
from tests.support.contracts.borrowing import PRINCIPAL, RATE_BPS, BorrowingRaise
from tests.support.contracts.oracle import Figures, ReporterGroup, let_name_reporters, reporter_keys
from tests.support.contracts.raising import (
    DAY,
    HARD_CAP,
    Raise,
    charter,
    found_cluster,
    terms,
    with_old_vehicles,
)
from tests.support.contracts.scenario import (
    USD,
    current_epoch,
    default_spec,
    travel_to,
    travel_to_epoch,
)
from tests.support.contracts.system import force_role
from tests.support.deployments.record import Record, roll_out
from tests.support.deployments.versions import installed
from tests.support.features.consents import ids_in, pass_days
from tests.support.features.keeper import send_tasks
from tests.support.website.pages import dollars_after, text_of, visiting

EXCLUDED_COUNTRY = 840


@pytest.fixture(scope="module")
def record(deployer, role_holders, records):
    with installed(records / "releases", {"0.3.0": load("0.3.0")}):
        list(roll_out(deployer, role_holders, None, records))
    return Record(records)


@pytest.fixture(scope="module")
def reporter_group(recorded_scenario, admin, oracle_admin, keeper):
    keys = tuple(reporter_keys(4))
    let_name_reporters(recorded_scenario.system, oracle_admin, admin)
    recorded_scenario.system.oracle.setReporters([key.address for key in keys], sender=oracle_admin)
    return ReporterGroup(recorded_scenario.system.oracle, keys, keeper)


@pytest.fixture(scope="module")
def old_cluster(
    recorded_scenario,
    reporter_group,
    issuer,
    transfer_agent,
    newcomer,
    relayer,
    holder,
    other_holder,
):
    """Cluster 1 is live, with two facilities and an excluded country. No GPU is accepted."""
    recorded_scenario, system = with_old_vehicles(recorded_scenario), recorded_scenario.system
    vehicle, cluster_id, share = found_cluster(recorded_scenario, issuer)
    code = container("Facility", load("0.3.0"))
    used = ("authority", "registry", "identity", "oracle", "waterfall", "stablecoin")
    arguments = vehicle, cluster_id, PRINCIPAL, RATE_BPS, [getattr(system, name) for name in used]
    loans = [
        recorded_scenario.deployer.deploy(code, name, name, *arguments)
        for name in ("SENIOR", "JUNIOR")
    ]
    rules = charter(
        recorded_scenario.operator, transfer_agent, excludedCountries=[EXCLUDED_COUNTRY]
    )
    rules["limits"]["excludesCountries"] = True
    vehicle.constitute(cluster_id, loans, rules, terms(newcomer), sender=issuer)
    system.registry.openFunding(cluster_id, sender=recorded_scenario.registrar)
    recorded_scenario.attest(holder, other_holder, relayer)
    recorded_scenario.give_usd(relayer, PRINCIPAL)
    raised = Raise(recorded_scenario, system.offering, vehicle, cluster_id, share, issuer, newcomer)
    found = BorrowingRaise(raised, loans[0], relayer)
    found.sell([holder, other_holder], [HARD_CAP - 500, 500])
    return found


def run_finder(record, keeper, finder, **options):
    """A finder's due tasks after one search, its warnings, and its metrics as text."""

    async def run(platform):
        context = TaskContext(platform, keeper.address, 5 * USD, CollectorRegistry())
        found = finder(context, **options)
        await found.poll()
        tasks = await found.due()
        metrics = generate_latest(context.metrics).decode()
        return SimpleNamespace(tasks=tasks, warnings=found.warnings, metrics=metrics)

    return record.read(run)


def visit(record, *paths):
    async def run():
        async with visiting(record.deployment) as site:
            return [text_of((await site.get(path)).text) for path in paths]

    return asyncio.run(run())


def propose(terminal, old_cluster, rank, days):
    """The sponsor's proposal of a loan that is open for some days."""
    return terminal.run(
        f"loan propose 1 --loan {rank} --principal 100000 --rate-bps 1200 --periods 12"
        f" --lend-until {utc(chain.pending_timestamp + days * DAY)[:10]}"
        f" --payee {old_cluster.raised.supplier} --agent {old_cluster.lender}",
        old_cluster.raised.sponsor,
    )


def test_propose__junior_loan__excludes_the_countries_and_warns_sponsor_and_lenders(
    terminal, record, old_cluster, reporter_group, trustee, customer
):
    old_cluster.accept(reporter_group)

    # Only the proposal of the junior loan warns the sponsor.
    assert (
        "cannot replace their agent" not in propose(terminal, old_cluster, rank=1, days=30).stderr
    )
    proposed = propose(terminal, old_cluster, rank=2, days=200)
    assert "cannot replace their agent" in proposed.stderr
    assert "Exclude lenders of these countries in loan 2" in proposed.stderr

    # Once it is open, the loan refuses a lender from the country that the charter excludes.
    (call,) = ids_in(proposed.stdout)
    terminal.ok(f"consent approve 1 {call}", trustee)
    terminal.ok(f"consent execute 1 {call}", customer)

    old_cluster.scenario.attest(customer, country=EXCLUDED_COUNTRY)
    fund = "loan fund 1 --loan 2 --amount 10000"
    assert str(EXCLUDED_COUNTRY) in terminal.refused(fund, customer)

    # An admitted lender can fund it. Command and page warn of the junior loan only.
    lent = terminal.run(fund, old_cluster.lender)
    assert "$10,000.00 lent" in lent.stdout
    assert "this junior loan has no remedy" in lent.stderr
    senior, junior = terminal.json("loan view 1")["loans"]
    (page,) = visit(record, "/cluster/1/loans")
    assert senior["warnings"] == []
    assert page.count(junior["warnings"][0]) == 1
    # The interest of the time in which the loan is open is not overdue.
    assert "of interest until repayment begins" in page


def test_execute__countries_not_agreed__opens_the_loan_with_a_warning(
    terminal, old_cluster, reporter_group, trustee
):
    """The proposal has calls that exclude countries, and a last one that opens the loan. The
    trustee agrees only to the last."""
    old_cluster.accept(reporter_group)
    (call,) = ids_in(propose(terminal, old_cluster, rank=1, days=30).stdout)
    *_, pending = terminal.json("consent list 1")["waitingCalls"]
    old_cluster.consent(old_cluster.facility, pending["data"], trustee)

    opened = terminal.run(f"consent execute 1 {call}", trustee)

    assert "the countries that the share excludes can lend" in opened.stderr
    assert old_cluster.facility.maxDeposit(old_cluster.lender) == PRINCIPAL


def test_fund__cost_beyond_the_charter_is_scheduled__needs_the_flag(
    terminal, record, old_cluster, reporter_group, trustee
):
    old_cluster.accept(reporter_group)
    old_cluster.open_loan()
    vehicle = old_cluster.raised.vehicle
    registry = old_cluster.scenario.system.registry
    fund = "loan fund 1 --loan 1 --amount 10000"
    notice_hours = 7 * 24
    start = current_epoch() + notice_hours + 2

    # The charter lets the trustee alone raise the cost to $0.30 per GPU-hour: no flag is needed.
    vehicle.scheduleSpec(start, default_spec(contractedRateUsd6PerGpuHour=300_000), sender=trustee)
    terminal.ok(f"{fund} --dry-run", old_cluster.lender)
    vehicle.withdrawSpec(sender=trustee)

    # A cost of $3 is beyond the charter, and is scheduled by consent.
    dearer = default_spec(contractedRateUsd6PerGpuHour=3 * USD)
    data = registry.scheduleSpec.encode_input(1, start, dearer)
    old_cluster.consent(registry, data)
    vehicle.act(registry, data, sender=trustee)

    refusal = terminal.refused(fund, old_cluster.lender)

    assert "→ $3" in refusal
    assert "--despite-change" in refusal
    assert "→ $3" in visit(record, "/cluster/1/loans")[0]
    assert "$10,000.00 lent" in terminal.ok(f"{fund} --despite-change", old_cluster.lender)


def test_trade__loans_allow_more_than_the_supplier_is_owed__book_value_deducts_only_that(
    terminal, old_cluster, reporter_group, holder
):
    """The hardware costs $300,000, and 1,500 shares paid half. The loans allow $200,000."""
    old_cluster.accept(reporter_group)

    review = terminal.run("trade sell 1 --shares 10 --price 100 --dry-run", holder).stderr

    assert dollars_after("Book value per share:", review) == pytest.approx(100 * USD, abs=USD)


def test_trade__gpus_are_not_accepted__warns_that_the_refund_stays(
    terminal, record, old_cluster, reporter_group, holder, relayer
):
    """Shares cost $100, and half of that is still in escrow."""
    warning = "$50.00 per share are refunded. The refund goes to the original subscriber"
    sell = "trade sell 1 --shares 10 --price 100"
    assert warning in terminal.run(sell, holder).stderr
    (offer,) = terminal.json("trade list 1")["offers"]
    lend = "share-loan offer 1 --dollars 100 --limit 10 --rate-bps 100 --notice-days 7"
    for line in (f"trade take {offer['offerId']} --shares 5", lend):
        assert warning in terminal.run(f"{line} --dry-run", relayer).stderr
    for page in visit(record, "/cluster/1/market", "/cluster/1/share-loans", "/cluster/1/offering"):
        assert warning in page

    old_cluster.accept(reporter_group)

    assert "refund" not in terminal.run(f"{sell} --again", holder).stderr


def test_watch__acceptance_test_is_disputed__alerts(
    record, old_cluster, reporter_group, keeper, oracle_admin
):
    system = old_cluster.scenario.system
    lender = old_cluster.lender
    system.oracle.setDisputeWindow(3_600, sender=oracle_admin)
    epoch = system.oracle.nextEpoch(1)
    report = reporter_group.report(epoch, Figures(1))
    reporter_group.post_at((epoch + 1) * 3_600, report)
    assert run_finder(record, keeper, DeliveryWatch).warnings == ()
    system.stablecoin.approve(system.disputes, PRINCIPAL, sender=lender)
    system.disputes.challenge(report.root, 1, epoch, "wrong", sender=lender)

    found = run_finder(record, keeper, DeliveryWatch)

    (warning,) = found.warnings
    assert "its metrics are disputed" in warning
    assert 'acceptance_at_risk{cluster="1"} 1.0' in found.metrics


def test_late_test_warning__delivery_date_is_within_the_margin__warns(
    record, old_cluster, monkeypatch
):
    assert record.read(lambda platform: late_test_warning(platform, 1)) is None

    monkeypatch.setattr(cluster_registry, "OLD_MARGIN_SECONDS", 100 * DAY)
    assert "A dispute can delay" in record.read(lambda platform: late_test_warning(platform, 1))


def test_watch__ten_days_before_the_delivery_date__warns_until_it_is_postponed(
    record, old_cluster, keeper
):
    """A dispute can delay the acceptance test by 11 days, so 10 days are too few and 12 are
    enough."""
    offering = old_cluster.raised.offering
    trustee = old_cluster.scenario.trustee
    travel_to(offering.termsOf(1).deliverBy - 10 * DAY)
    chain.mine()

    (warning,) = run_finder(record, keeper, DeliveryWatch).warnings

    assert "consent request 1 --deliver-by" in warning
    assert "A dispute can delay" in visit(record, "/cluster/1/offering")[0]
    later = offering.postpone.encode_input(1, chain.pending_timestamp + 12 * DAY)
    old_cluster.consent(offering, later)
    old_cluster.raised.vehicle.act(offering, later, sender=trustee)
    assert run_finder(record, keeper, DeliveryWatch).warnings == ()


def block_wallet(scenario, admin, wallet):
    """Block a wallet in every share, as a recovery does before contract release 0.7.0."""
    force_role(scenario.system, roles.ENFORCEMENT_ROLE, admin)
    scenario.system.identity.blockWallet(wallet, sender=admin)
    force_role(scenario.system, roles.ENFORCEMENT_ROLE, admin, is_held=False)


def test_refund__wallet_is_lost__freezes_it_instead(
    terminal, record, old_cluster, admin, keeper, holder, other_holder
):
    """Half of each subscription is still in escrow. `other_holder` paid $50,000."""
    coin = old_cluster.scenario.system.stablecoin

    # The holder's wallet is blocked as lost. The keeper plans a freeze, which is not sent here.
    block_wallet(old_cluster.scenario, admin, holder)
    (freeze,) = run_finder(record, keeper, LostWalletTasks).tasks
    assert holder.address in freeze.step.text

    # The delivery date passes, so refunds are due. Nobody else can pay the lost wallet.
    travel_to(old_cluster.raised.offering.termsOf(1).deliverBy)
    chain.mine()

    refunds = [task.purpose for task in run_finder(record, keeper, OfferingTasks).tasks]
    assert [purpose for purpose in refunds if "refund" in purpose] == [f"refund/1/{other_holder}/0"]
    line = f"offering refund 1 --investor {holder}"
    assert "reported lost" in terminal.refused(line, keeper)
    terminal.ok(f"{line} --dry-run", holder)

    # Refunding everybody freezes the lost wallet. After that, even its own key does not pay it.
    assert f"{holder} is lost" in terminal.run("offering refund 1 --all", keeper).stderr

    assert coin.balanceOf(holder) == 0
    assert coin.balanceOf(other_holder) == 50_000 * USD // 2
    assert "frozen" in terminal.refused(line, holder)
    assert run_finder(record, keeper, LostWalletTasks).tasks == []


def test_due__lost_wallet_has_only_subscribed__freezes_it(
    record, old_cluster, admin, keeper, issuer, newcomer, transfer_agent, customer
):
    scenario = old_cluster.scenario
    vehicle, cluster_id, share = found_cluster(scenario, issuer)
    rules = charter(scenario.operator, transfer_agent)
    vehicle.constitute(cluster_id, [], rules, terms(newcomer), sender=issuer)
    scenario.system.registry.openFunding(cluster_id, sender=scenario.registrar)
    raised = Raise(scenario, scenario.system.offering, vehicle, cluster_id, share, issuer, newcomer)
    scenario.attest(customer)
    raised.subscribe(customer, 10)
    block_wallet(scenario, admin, customer)

    (freeze,) = run_finder(record, keeper, LostWalletTasks).tasks

    assert freeze.purpose.startswith(f"freeze-lost/{cluster_id}/")


def test_watch__lender_and_agent_is_lost__alerts_and_freezes_its_claims(
    terminal, record, old_cluster, reporter_group, admin, keeper, customer
):
    old_cluster.accept(reporter_group)
    old_cluster.lend()
    block_wallet(old_cluster.scenario, admin, old_cluster.lender)

    found = run_finder(record, keeper, LoanWatch, min_coverage_bps=12_500)

    (warning,) = found.warnings
    assert f"is the lost wallet {old_cluster.lender}" in warning
    assert (
        f'loan_agent_lost{{cluster="1",loan="{old_cluster.facility.address}"}} 1.0' in found.metrics
    )
    assert send_tasks(run_finder(record, keeper, LostWalletTasks).tasks, keeper) == ["freeze-lost"]
    pass_days(20)
    old_cluster.earn(customer, 60_000 * USD)
    assert "frozen" in terminal.refused(f"loan claim 1 --owner {old_cluster.lender}", keeper)


def test_set_window__over_an_hour__needs_the_flag(terminal, recorded_scenario, oracle_admin):
    oracle = recorded_scenario.system.oracle
    terminal.ok("dispute set-window 3600", oracle_admin)

    assert "--allow-stale" in terminal.refused("dispute set-window 3601", oracle_admin)
    line = "dispute set-window 14400"
    assert "--allow-stale" in terminal.run(line, oracle_admin).stderr
    assert oracle.disputeWindowSeconds() == 3_600
    terminal.run(f"{line} --allow-stale", oracle_admin)
    assert oracle.disputeWindowSeconds() == 14_400


def test_due__specifications_without_income__alerts_and_applies_them(
    record, old_cluster, reporter_group, keeper, trustee, monkeypatch
):
    # The keeper alerts from a backlog of two specifications.
    monkeypatch.setattr(cluster_tasks, "SPECS_A_STEP", 2)
    old_cluster.raised.measure(reporter_group)
    for root in (1, 2):
        start = current_epoch() + 2
        spec = default_spec(gpuSetRoot=bytes([root]) * 32)
        old_cluster.raised.vehicle.scheduleSpec(start, spec, sender=trustee)
        travel_to_epoch(start)

    # The reports catch up with both changes, but no distribution applies them.
    old_cluster.raised.measure(reporter_group, epochs=5)

    found = run_finder(record, keeper, cluster_tasks.SpecTasks)

    assert found.warnings == ("cluster 1: 2 specifications are not applied",)
    assert 'unapplied_specs{cluster="1"} 2.0' in found.metrics
    assert send_tasks(found.tasks, keeper) == ["apply-spec"]
    afterwards = run_finder(record, keeper, cluster_tasks.SpecTasks)
    assert afterwards.tasks == []
    assert afterwards.warnings == ()
