"""`rackstream payment stuck` and `sweep`, and the console's verb."""

import io
from dataclasses import replace
from typing import Any

import pytest
from ape import chain
from ape.api import AccountAPI
from rich.console import Console

from rackstream.console.investor_verbs import InvestorConsole
from rackstream.domain.errors import UnknownCluster
from rackstream.domain.formatting import utc
from rackstream.domain.payments.work import model_id_of
from rackstream.domain.signing.codec import to_hex
from rackstream.sell.payments.messages import describe_stuck
from rackstream.sell.payments.reader import find_stuck
from tests.support.cli.terminal import Terminal
from tests.support.contracts.payments import FEE_NOTICE
from tests.support.contracts.scenario import USD
from tests.support.contracts.system import System
from tests.support.deployments.record import Record
from tests.unit.sell.payments.test_tracing_x402 import Purchase

HOUR, DAY = 3_600, 86_400


@pytest.fixture(scope="module")
def system(record: Record) -> System:
    """What is on record."""
    return record.system()


def run_sweep(record: Record, cluster_id: int, sender: AccountAPI) -> list[str]:
    """The output for all stuck payments, none of which fails."""
    output = Terminal(record.directory).ok(f"payment sweep {cluster_id} --yes", sender)
    return [] if output == "there are no stuck payments\n" else output.splitlines()


def stuck_payments(record: Record, cluster_id: int, **options: Any):
    return record.read(lambda platform: find_stuck(platform, cluster_id, **options))


def test_find__unswept_payment_at_an_unknown_gateway__is_found_only_if_that_is_named(
    exact, record, income_cluster, customer, attacker
):
    """A payment of $5 goes straight to the stablecoin, so no settlement reveals its gateway."""
    exact.front(payer=attacker, value=5 * USD, name=1, by=customer)
    assert stuck_payments(record, income_cluster.cluster_id) == []

    # Named twice, the gateway still yields the payment once.
    gateway = str(exact.till.gateway.address)
    pay_to = exact.till.pay_to
    (found,) = stuck_payments(record, income_cluster.cluster_id, gateways=(gateway, gateway))
    assert describe_stuck(found) == (
        f"$5.00 not swept from {pay_to}, the cluster's address at gateway {gateway}"
    )

    # A payment below the minimum is left out.
    assert (
        stuck_payments(record, income_cluster.cluster_id, gateways=(gateway,), min_usd6=5 * USD + 1)
        == []
    )


def test_find__unknown_cluster__is_refused(record, income_cluster):
    with pytest.raises(UnknownCluster):
        stuck_payments(record, income_cluster.cluster_id + 1)


def test_forward__unswept_payment_at_a_known_gateway__becomes_income(
    exact, record, income_cluster, customer, attacker
):
    """One settlement makes the gateway known. Then somebody else submits a payment of $5."""
    exact.settle(Purchase(customer, paid=7, used=7, nonce=1))
    exact.front(payer=attacker, value=5 * USD, name=2, by=customer)
    before = income_cluster.state.received
    gateway = exact.till.gateway.address
    place = f"not swept from {exact.till.pay_to}, the cluster's address at gateway {gateway}"
    assert run_sweep(record, income_cluster.cluster_id, sender=attacker) == [
        f"$5.00 {place}: $5.00 received as income of cluster {income_cluster.cluster_id}"
    ]
    assert income_cluster.state.received == before + 5 * USD
    assert run_sweep(record, income_cluster.cluster_id, sender=attacker) == []


def test_sweep__keeper_is_first__succeeds(
    exact, terminal, income_cluster, charged, guardian, customer, attacker
):
    """Three payments are stuck: $2 without a usage report, $5 unswept, and $3 sent during a
    pause."""
    exact.ahead(Purchase(customer, paid=2 * USD, used=USD, nonce=1))
    exact.front(payer=attacker, value=5 * USD, name=2, by=customer)
    income_cluster.waterfall.pauseInflow(HOUR, sender=guardian)
    charged(3 * USD)
    chain.pending_timestamp = int(chain.pending_timestamp) + 2 * DAY
    chain.mine()
    before = income_cluster.state.received

    assert terminal.run_behind_keeper("payment sweep 1").stderr.count("Skipped") == 3
    assert income_cluster.state.received == before + 10 * USD


def test_find__gateway_that_only_collected_or_was_swept__is_known(
    exact, record, income_cluster, charged, customer, attacker, keeper
):
    swept_gateway = attacker
    collecting_gateway = keeper

    # One gateway is known from a sweep of 3 units. Then 4 more arrive at its address.
    till = exact.till.at(swept_gateway)
    exact.till.usd.transfer(till.pay_to, 3, sender=customer)
    exact.till.settler.sweep(income_cluster.cluster_id, swept_gateway, sender=customer)
    exact.till.usd.transfer(till.pay_to, 4, sender=customer)

    # The other has 5 unswept units, and is known from collecting a charge.
    exact.till.usd.transfer(exact.till.pay_to, 5, sender=customer)
    charged(USD)

    found = {
        stuck.payment.place.split()[-1]: stuck.payment.amount_usd6
        for stuck in stuck_payments(record, cluster_id=1)
    }
    assert found == {str(swept_gateway.address): 4, str(collecting_gateway.address): 5}


def test_forward__usage_never_reported__waits_a_day_and_is_passed_on(
    exact, record, system, income_cluster, customer, attacker, holder, issuer, admin
):
    # The platform's fee is 2.5 %, and the model's royalty 10 %.
    system.payments.schedulePlatformFee(250, sender=admin)
    chain.pending_timestamp = int(chain.pending_timestamp) + FEE_NOTICE
    system.models.register("llama", holder, 1_000, bytes(32), sender=issuer)
    model_id = model_id_of(issuer.address, "llama")
    exact.till = replace(exact.till, model=model_id)

    # The first batch reports its usage, so it is not stuck.
    reported_batch = exact.ahead(Purchase(customer, paid=2 * USD, used=USD, nonce=1))
    exact.till.allocate(reported_batch.entries, credits={0: USD})

    # The second, of $10, never does.
    batch = exact.ahead(
        Purchase(customer, paid=2 * USD, used=USD, nonce=2),
        Purchase(attacker, paid=8 * USD, used=USD, nonce=3),
    )
    open_at = int(chain.blocks.head.timestamp) + DAY

    place = (
        f"$10.00 in batch {to_hex(bytes(batch.batchId))} of gateway"
        f" {exact.till.gateway.address}, usage not reported"
    )
    assert run_sweep(record, income_cluster.cluster_id, sender=attacker) == [
        f"{place}: its gateway can still report its usage until {utc(open_at)}"
    ]

    # A day later, all of it is passed on, once.
    chain.pending_timestamp = open_at
    chain.mine()
    assert run_sweep(record, income_cluster.cluster_id, sender=attacker) == [
        f"{place}: $8.75 received as income of cluster {income_cluster.cluster_id};"
        f" $1.00 royalty owed to {holder.address}; $0.25 fee owed to the treasury"
    ]
    assert run_sweep(record, income_cluster.cluster_id, sender=attacker) == []


def test_forward__refused_by_the_waterfall__waits_until_it_takes_it(
    record, charged, exact, income_cluster, guardian, customer, attacker
):
    """During a pause, $5 arrive by vouchers and $1 by x402. A swept payment has no receipts, so its
    address stands in for their root."""
    income_cluster.waterfall.pauseInflow(HOUR, sender=guardian)
    root = to_hex(charged(2 * USD, 3 * USD)[0].root)
    exact.front(payer=attacker, value=USD, name=1, by=customer)
    deferred, swept = run_sweep(record, income_cluster.cluster_id, sender=attacker)
    sweep_root = "0x" + exact.till.pay_to[2:].lower().rjust(64, "0")
    owed, reason = swept.split(f"{sweep_root}. ")
    assert owed.endswith(
        ": $1.00 refused by the waterfall and still owed to cluster 1, receipts root "
    )
    assert "paused" in reason.lower()
    waiting = f"$5.00 refused by the waterfall, receipts root {root}"
    assert deferred == f"{waiting}: still refused. {reason}"

    income_cluster.waterfall.resumeInflow(sender=guardian)
    received = "received as income of cluster 1"
    assert run_sweep(record, income_cluster.cluster_id, sender=attacker) == [
        f"{waiting}: $5.00 {received}",
        f"$1.00 refused by the waterfall, receipts root {sweep_root}: $1.00 {received}",
    ]
    assert run_sweep(record, income_cluster.cluster_id, sender=attacker) == []


def test_command__one_cannot_be_forwarded__the_others_are_and_the_status_is_1(
    record, system, charged, exact, income_cluster, guardian, customer, attacker, admin, terminal
):
    # The paused waterfall refuses a charge of $2: $1.98 of income is stuck, and the 1 % fee waits.
    system.payments.schedulePlatformFee(100, sender=admin)
    chain.pending_timestamp = int(chain.pending_timestamp) + FEE_NOTICE
    income_cluster.waterfall.pauseInflow(HOUR, sender=guardian)
    charged(2 * USD)
    income_cluster.waterfall.resumeInflow(sender=guardian)

    # Another $1 is unswept.
    exact.front(payer=attacker, value=USD, name=1, by=customer)
    # Nothing is swept while deposits are paused.
    system.payments.pauseInflow(HOUR, sender=guardian)
    treasury = str(system.payments.TREASURY())
    before = int(system.stablecoin.balanceOf(treasury))

    listed = terminal.json("payment stuck 1 --treasury")["payments"]
    assert [stuck["amountUsd6"] for stuck in listed] == ["1000000", "1980000", "20000"]
    dry_run = terminal.run("payment stuck 1 --treasury")
    assert len(dry_run.stdout.splitlines()) == 3

    result = terminal.run("payment sweep 1 --treasury --yes")

    assert result.exit_code == 1
    _, failure = result.stderr.split("1 transaction failed:")
    assert "Forward $1.00 (not swept from" in failure
    assert "paused" in failure.lower()
    forwarded, fees = result.stdout.splitlines()
    assert forwarded.endswith(f"$1.98 received as income of cluster {income_cluster.cluster_id}")
    assert fees == f"$0.02 platform fees for the treasury {treasury}: $0.02 paid"
    assert int(system.stablecoin.balanceOf(treasury)) == before + USD // 50
    assert terminal.run("payment sweep --treasury").stdout == "there are no stuck payments\n"


@pytest.mark.parametrize("options", ["", "--treasury --least 1", "--gateway TEST::1"])
def test_sweep__without_a_cluster__says_what_to_name(terminal, options):
    assert "a cluster" in terminal.refused(f"payment sweep {options}")


def test_console__sweep__forwards_and_reports_when_nothing_is_stuck(
    exact, record, customer, attacker
):
    output = io.StringIO()
    shown = Console(file=output, width=400, color_system=None)
    sweep = InvestorConsole(record.directory, shown).verbs()["sweep"]
    exact.settle(Purchase(customer, paid=7, used=7, nonce=1))
    exact.front(payer=attacker, value=5 * USD, name=2, by=customer)
    sweep(1)
    sweep(1, who=attacker)
    *_, first, second = output.getvalue().splitlines()
    assert first.endswith("$5.00 received as income of cluster 1")
    assert second == "there are no stuck payments"
