"""A platform of contract release 0.6.0 works and warns as before, also with a new offering."""

import pytest

from rackstream.chain import contract_releases
from rackstream.domain.errors import Conflict, NotFound, UnknownCluster
from rackstream.finance.loans.plans.calls import transfer_cancellation
from rackstream.finance.offerings.plans import offering_of
from rackstream.finance.offerings.tasks import LostWalletTasks
from rackstream.invest.share_loans.plans.context import ShareLoanContext
from rackstream.invest.trades.plans.planner import TradePlanner
from tests.support.contracts.enforcement import attest_replacement
from tests.support.contracts.scenario import SHARE, USD
from tests.support.deployments.record import Record, roll_out
from tests.support.features.owners import days_later, deployment, financed_cluster, run_keeper  # noqa: F401

# ruff: noqa: F811


@pytest.fixture(scope="module")
def record(deployer, role_holders, records):
    list(roll_out(deployer, role_holders, None, records, release="0.6.0"))
    return Record(records)


def test_deploy__older_release__keeps_its_contracts(terminal, record, deployer):
    terminal.ok("platform deploy", deployer)
    assert {entry.release for entry in record.contracts().values()} == {"0.6.0"}


@pytest.fixture(scope="module")
def first_release(deployer, role_holders, tmp_path_factory):
    folder = tmp_path_factory.mktemp("first-release")
    list(roll_out(deployer, role_holders, stablecoin=None, directory=folder, release="0.1.0"))
    return Record(folder)


def test_deploy__first_release__has_only_its_contracts(first_release):
    expected = contract_releases.load("0.1.0").contracts.keys() - {"ClusterShare"}
    assert first_release.contracts().keys() == expected


def test_plans__first_release__name_what_it_lacks(first_release, holder):
    async def plan_each(platform):
        with pytest.raises(NotFound, match="has no market for shares"):
            TradePlanner(platform)
        with pytest.raises(NotFound, match="does not support loans against shares"):
            await ShareLoanContext.open(platform, holder.address)
        with pytest.raises(UnknownCluster):
            offering_of(platform, 1)
        with pytest.raises(Conflict, match=r"needs contract release 0\.6\.0"):
            await transfer_cancellation(platform, 1, order_id=1)

    first_release.read(plan_each)


@pytest.mark.usefixtures("financed_cluster")
def test_offering__new_vehicle__has_the_new_margin_and_the_old_risk(terminal):
    """The vehicle has release 0.8.0, but the platform has 0.6.0."""
    terms = " ".join(terminal.ok("offering view 1").split())

    assert "Going live moves that date by 30 days" in terms
    assert "the admin alone can block your money permanently" in terms
    assert "A pause of the stablecoin or the chain does not count" in terms
    assert "last call" not in terms


@pytest.mark.usefixtures("financed_cluster")
def test_terms__faults_that_only_older_contracts_have__are_named(
    terminal,
    recorded_scenario,
    financed_cluster,
    issuer,
    operator,
    holder,
    customer,
    transfer_agent,
):
    financed_cluster.earn(customer, 1_000 * USD)
    recorded_scenario.give_usd(holder, 100 * USD)
    enforcement = recorded_scenario.system.enforcement
    enforcement.proposeForcedTransfer(1, holder, issuer, SHARE, b"1" * 32, sender=transfer_agent)

    offer = str(terminal.json("trade buy 1 --shares 1 --price 100 --dry-run", holder)["terms"])
    dismissal = terminal.json(f"consent request 1 --dismiss-operator {operator} --dry-run", issuer)

    assert "stays open if the cluster defaults or is auctioned" in offer
    assert "is open against your wallet" in offer
    assert "which a new operator could take" in str(dismissal["terms"])
    terminal.ok(f"consent request 1 --dismiss-operator {operator}", issuer)
    assert "income withdraw-costs 1" in terminal.ok(f"portfolio notices {operator}")


@pytest.fixture
def recover(terminal, financed_cluster, recorded_scenario, trustee, transfer_agent, customer):
    """Returns a function that moves a lost wallet's holdings in one cluster to `customer`."""

    def recover(lost, cluster_id):
        if not recorded_scenario.system.enforcement.freezeOf(cluster_id, lost).amount:
            line = f"share freeze create {cluster_id} --wallet {lost} --whole --reference case"
            terminal.ok(line, transfer_agent)
        line = f"legal-order recover {cluster_id} --lost {lost} --replacement {customer}"
        order = terminal.json(f"{line} --reference case", transfer_agent)["order"]["orderId"]
        terminal.ok(f"legal-order confirm {order}", trustee)
        days_later(14)
        terminal.ok(f"legal-order execute {order}", customer)
        terminal.ok(f"share freeze lift {cluster_id} --wallet {customer}", trustee)

    return recover


@pytest.fixture
def recover_in_another_cluster(
    terminal, recorded_scenario, recover, issuer, transfer_agent, customer
):
    def recover_in_another_cluster(lost):
        attest_replacement(recorded_scenario, lost, customer)
        recorded_scenario.live_cluster([lost], [SHARE])
        terminal.ok(f"cluster appoint 2 --power transfer-agent --who {transfer_agent}", issuer)
        recover(lost, cluster_id=2)

    return recover_in_another_cluster


def sell_after_a_default(terminal, recorded_scenario, lenders_agent):
    """Returns how the price was divided."""
    days_later(70)
    recorded_scenario.give_usd(lenders_agent, 250_000 * USD)
    terminal.ok("auction enforce 1 --amount 250000", lenders_agent)
    days_later(30)
    terminal.ok("auction close 1")
    return terminal.json("auction view 1")["division"]


def test_sale__a_holder_was_recovered_elsewhere_first__pays_only_the_new_wallet(
    terminal,
    financed_cluster,
    recorded_scenario,
    run_keeper,
    recover,
    recover_in_another_cluster,
    holder,
    customer,
    relayer,
):
    """The holder had 1,000 of the 1,500 shares. Rounding may cost one unit."""
    new_wallet = customer
    lender = relayer
    recover_in_another_cluster(holder)
    assert not financed_cluster.raised.share.canSend(holder)
    assert financed_cluster.facility.agent() == lender

    # The keeper freezes the lost wallet in cluster 1, once. Then it is recovered there too.
    sent, _ = run_keeper(LostWalletTasks)
    assert sent == ["freeze-lost"]
    sent, _ = run_keeper(LostWalletTasks)
    assert sent == []
    recover(holder, cluster_id=1)

    division = sell_after_a_default(terminal, recorded_scenario, lenders_agent=lender)
    terminal.ok("income claim", new_wallet)

    two_thirds = int(division["holdersUsd6"]) * 2 // 3
    assert recorded_scenario.system.stablecoin.balanceOf(holder) == 0
    assert recorded_scenario.system.stablecoin.balanceOf(new_wallet) in (two_thirds - 1, two_thirds)


def test_sale__the_lender_was_recovered_elsewhere_first__pays_only_the_new_wallet(
    terminal,
    financed_cluster,
    recorded_scenario,
    run_keeper,
    recover,
    recover_in_another_cluster,
    customer,
    relayer,
):
    """`customer` is the lender's new wallet. The lender has no shares for the keeper to freeze."""
    lender = relayer
    recover_in_another_cluster(lender)
    assert not financed_cluster.raised.share.canSend(lender)
    assert financed_cluster.facility.agent() != lender
    sent, _ = run_keeper(LostWalletTasks)
    assert sent == []
    recover(lender, cluster_id=1)

    division = sell_after_a_default(terminal, recorded_scenario, lenders_agent=customer)
    terminal.ok("income claim", customer)

    repaid = int(division["lendersUsd6"])
    assert recorded_scenario.system.stablecoin.balanceOf(lender) == 0
    assert recorded_scenario.system.stablecoin.balanceOf(customer) in (repaid - 1, repaid)


@pytest.mark.usefixtures("financed_cluster")
def test_notices__recovery_of_a_lessee__say_how_to_save_the_lease(
    terminal, recorded_scenario, operator, holder, customer, keeper, transfer_agent
):
    def notices():
        found = terminal.json(f"portfolio notices {holder}")["notices"]
        return {notice["kind"]: notice for notice in found}

    recorded_scenario.give_usd(holder, 1_000 * USD)
    offer = terminal.json("lease offer 1 --gpus 1 --price 2 --hours 48", operator)
    terminal.ok(f"lease rent {offer['offerId']} --gpus 1 --hours 24", holder)
    attest_replacement(recorded_scenario, holder, customer)
    recorded_scenario.system.enforcement.proposeRecovery(
        1, holder, customer, b"1" * 32, sender=transfer_agent
    )

    assert "blocks this wallet in every cluster" in notices()["recovery"]["text"]
    command = notices()["lease-at-risk"]["command"]

    terminal.ok(command.removeprefix("rackstream").replace("WALLET", keeper.address), holder)
    assert "lease-at-risk" not in notices()
