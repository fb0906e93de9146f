"""What `rackstream run sweep` and the console's verb find, forward and print."""

from __future__ import annotations

import io
from dataclasses import replace
from typing import Any

import click
import pytest
from ape import chain
from ape.api import AccountAPI
from rich.console import Console

from rackstream.cli.console.investor_verbs import InvestorConsole
from rackstream.deployment.record import Record
from rackstream.deployment.system import System
from rackstream.domain.signing.codec import to_hex
from rackstream.errors import UnknownCluster
from rackstream.formatting import utc
from rackstream.operations import models, sweeps
from rackstream.operations.commands.sweep import cli
from tests.support.payments import FEE_NOTICE
from tests.support.revenue import Books
from tests.support.scenario import USD
from tests.support.x402_receipts import X402Receipts

HOUR, DAY = 3_600, 86_400


@pytest.fixture(scope="module")
def system(record: Record) -> System:
    """What is on record."""
    return record.system()


def texts(record: Record, cluster_id: int, sender: AccountAPI) -> list[str]:
    """The output for all stuck payments, none of which fails."""
    outcomes = list(sweeps.forward(record, sweeps.find(record, cluster_id), sender))
    assert not any(one.has_failed for one in outcomes)
    return [one.text for one in outcomes]


def command(record: Record, **options: Any) -> None:
    """`rackstream run sweep` with these options."""
    given = {
        "account": None, "cluster_id": None, "gateways": (), "least": None, "treasury": False,
        "dry_run": False,
    }  # fmt: skip
    assert cli.callback is not None
    cli.callback(**given | options, deployments=record.directory)


def test_find__brought_for_a_gateway_that_no_event_names__only_if_it_is_named(
    exact: X402Receipts,
    record: Record,
    books: Books,
    customer: AccountAPI,
    attacker: AccountAPI,
    keeper: AccountAPI,
) -> None:
    exact.front(attacker, 5 * USD, 1, customer)
    assert sweeps.find(record, books.cluster_id) == []
    gateway, pay_to = str(keeper.address), exact.till.pay_to
    (found,) = sweeps.find(record, books.cluster_id, (gateway, gateway))
    assert str(found) == (
        f"$5.000000 not swept from {pay_to}, the cluster's address at gateway {gateway}"
    )
    assert sweeps.find(record, books.cluster_id, (gateway,), 5 * USD + 1) == []
    with pytest.raises(UnknownCluster):
        sweeps.find(record, books.cluster_id + 1)


def test_forward__brought_for_a_gateway_that_settled__is_the_clusters_income(
    exact: X402Receipts, record: Record, books: Books, customer: AccountAPI, attacker: AccountAPI
) -> None:
    exact.settle((customer, 7, 7, 1))
    exact.front(attacker, 5 * USD, 2, customer)
    before = books.state.received
    gateway = exact.till.gateway.address
    place = f"not swept from {exact.till.pay_to}, the cluster's address at gateway {gateway}"
    assert texts(record, books.cluster_id, attacker) == [
        f"$5.000000 {place}: $5.000000 received as income of cluster {books.cluster_id}"
    ]
    assert books.state.received == before + 5 * USD
    assert texts(record, books.cluster_id, attacker) == []


def test_find__gateway_that_only_collected_or_was_swept__is_known(
    exact: X402Receipts,
    record: Record,
    books: Books,
    charged: Any,
    customer: AccountAPI,
    attacker: AccountAPI,
    keeper: AccountAPI,
) -> None:
    till = exact.till.at(attacker)
    exact.till.usd.transfer(till.pay_to, 3, sender=customer)
    exact.till.settler.sweep(books.cluster_id, attacker, sender=customer)
    exact.till.usd.transfer(till.pay_to, 4, sender=customer)
    exact.till.usd.transfer(exact.till.pay_to, 5, sender=customer)
    charged(USD)
    found = {one.place.split()[-1]: one.amount_usd6 for one in sweeps.find(record, 1)}
    assert found == {str(attacker.address): 4, str(keeper.address): 5}


def test_forward__usage_never_reported__waits_a_day_and_is_passed_on(
    exact: X402Receipts,
    record: Record,
    system: System,
    books: Books,
    customer: AccountAPI,
    attacker: AccountAPI,
    holder: AccountAPI,
    issuer: AccountAPI,
    admin: AccountAPI,
) -> None:
    system.payments.schedulePlatformFee(250, sender=admin)
    chain.pending_timestamp = int(chain.pending_timestamp) + FEE_NOTICE
    model_id = models.register(system, "llama", str(holder.address), 1_000, bytes(32), issuer)
    exact.till = replace(exact.till, model=model_id)
    said = exact.ahead((customer, 2 * USD, USD, 1))
    exact.till.allocate(said.entries, {0: USD})
    batch = exact.ahead((customer, 2 * USD, USD, 2), (attacker, 8 * USD, USD, 3))
    open_at = int(chain.blocks.head.timestamp) + DAY

    place = (
        f"$10.000000 in batch {to_hex(bytes(batch.batchId))} of gateway"
        f" {exact.till.gateway.address}, usage not reported"
    )
    assert texts(record, books.cluster_id, attacker) == [
        f"{place}: its gateway can report it until {utc(open_at)}"
    ]
    chain.pending_timestamp = open_at
    chain.mine()
    assert texts(record, books.cluster_id, attacker) == [
        f"{place}: $8.750000 received as income of cluster {books.cluster_id};"
        f" $1.000000 royalty owed to {holder.address}; $0.250000 fee owed to the treasury"
    ]
    assert texts(record, books.cluster_id, attacker) == []


def test_forward__refused_by_the_waterfall__waits_until_it_takes_it(
    record: Record,
    charged: Any,
    exact: X402Receipts,
    books: Books,
    guardian: AccountAPI,
    customer: AccountAPI,
    attacker: AccountAPI,
) -> None:
    books.waterfall.pauseInflow(HOUR, sender=guardian)
    root = to_hex(charged(2 * USD, 3 * USD)[0].root)
    exact.front(attacker, USD, 1, customer)
    swept, deferred = texts(record, books.cluster_id, attacker)
    word = "0x" + exact.till.pay_to[2:].lower().rjust(64, "0")
    assert swept.endswith(
        ": $1.000000 refused by the waterfall (InflowPausable_Paused) and still owed to cluster 1,"
        f" receipts root {word}"
    )
    waiting = f"$5.000000 refused by the waterfall, receipts root {root}"
    assert deferred.startswith(
        f"{waiting}: still refused, reverted with InflowPausable_Paused(untilAt="
    )

    books.waterfall.resumeInflow(sender=guardian)
    took = "received as income of cluster 1"
    assert texts(record, books.cluster_id, attacker) == [
        f"{waiting}: $5.000000 {took}",
        f"$1.000000 refused by the waterfall, receipts root {word}: $1.000000 {took}",
    ]
    assert texts(record, books.cluster_id, attacker) == []


def test_command__one_cannot_be_forwarded__the_others_are_and_the_status_is_1(
    record: Record,
    system: System,
    charged: Any,
    exact: X402Receipts,
    books: Books,
    guardian: AccountAPI,
    customer: AccountAPI,
    attacker: AccountAPI,
    admin: AccountAPI,
    capsys: pytest.CaptureFixture[str],
) -> None:
    system.payments.schedulePlatformFee(100, sender=admin)
    chain.pending_timestamp = int(chain.pending_timestamp) + FEE_NOTICE
    books.waterfall.pauseInflow(HOUR, sender=guardian)
    charged(2 * USD)
    books.waterfall.resumeInflow(sender=guardian)
    exact.front(attacker, USD, 1, customer)
    # Nothing is swept while deposits are paused.
    system.payments.pauseInflow(HOUR, sender=guardian)
    treasury = str(system.payments.TREASURY())
    before = int(system.stablecoin.balanceOf(treasury))

    command(record, cluster_id=books.cluster_id, treasury=True, dry_run=True)
    assert len(capsys.readouterr().out.splitlines()) == 3
    with pytest.raises(click.ClickException, match="1 of 3 payments could not") as failure:
        command(record, cluster_id=books.cluster_id, treasury=True)

    assert failure.value.exit_code == 1
    swept, forwarded, fees = capsys.readouterr().out.splitlines()
    assert ": not forwarded, the contract refused: InflowPausable_Paused(untilAt=" in swept
    assert forwarded.endswith(f"$1.980000 received as income of cluster {books.cluster_id}")
    assert fees == f"$0.020000 platform fees for the treasury {treasury}: $0.020000 paid"
    assert int(system.stablecoin.balanceOf(treasury)) == before + USD // 50
    command(record, treasury=True)
    assert capsys.readouterr().out == "there are no stuck payments\n"


@pytest.mark.parametrize("options", [{}, {"treasury": True, "least": 1}, {"gateways": ("0x",)}])
def test_command__without_a_cluster__says_what_to_name(
    record: Record, options: dict[str, Any]
) -> None:
    with pytest.raises(click.UsageError, match="--cluster"):
        command(record, **options)


def test_console__sweep__forwards_and_reports_when_nothing_is_stuck(
    exact: X402Receipts, record: Record, customer: AccountAPI, attacker: AccountAPI
) -> None:
    output = io.StringIO()
    shown = Console(file=output, width=400, color_system=None)
    sweep = InvestorConsole(record.directory, shown).verbs()["sweep"]
    exact.settle((customer, 7, 7, 1))
    exact.front(attacker, 5 * USD, 2, customer)
    sweep(1)
    sweep(1, who=attacker)
    first, second = output.getvalue().splitlines()
    assert first.endswith("$5.000000 received as income of cluster 1")
    assert second == "There are no stuck payments."
