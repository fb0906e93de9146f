"""What is read from a chain: GPU time that nobody was billed for, related payers; its table."""

from collections.abc import Coroutine
from dataclasses import replace
from typing import Any

import pytest
from ape import chain
from rich.console import Console

from rackstream.chain.client import ChainClient
from rackstream.chain.platform import Platform
from rackstream.domain.errors import Oversized, UnknownCluster
from rackstream.domain.revenue.revenue_audit import AuditedHour, Relation
from rackstream.domain.types import Address, ClusterId, Epoch
from rackstream.oracle.audit.output import text_of
from rackstream.oracle.audit.revenue_auditor import RevenueAuditor
from rackstream.oracle.audit.system_audit import SystemAudit
from rackstream.own.income.tables import quality_table
from tests.support.chain import built
from tests.support.chain.ape_chain import query_chain
from tests.support.contracts.oracle import Figures
from tests.support.contracts.payments import FOREVER, ROOT
from tests.support.contracts.revenue import IncomeCluster
from tests.support.contracts.scenario import EPOCH_SECONDS, USD, current_epoch, travel_to_epoch
from tests.support.deployments.income import read_hours
from tests.support.deployments.record import Record

DOCUMENT = b"\x44" * 32


def hour_of(record: Record, income_cluster: IncomeCluster, epoch: int) -> AuditedHour:
    (hour,) = [
        hour for hour in read_hours(record, income_cluster.cluster_id) if hour.epoch == epoch
    ]
    return hour


def test_read_hours__measured__tell_what_was_busy_and_not_billed(record, income_cluster):
    """The running hour has no report yet."""
    figures = Figures(
        income_cluster.cluster_id,
        energy_wh=400,
        contracted=3_600,
        available=3_000,
        busy=2_500,
        billable=1_800,
    )
    chain.pending_timestamp = income_cluster.start + EPOCH_SECONDS
    income_cluster.group.post(income_cluster.group.report(income_cluster.first_epoch, figures))

    running, measured, *_ = read_hours(record, income_cluster.cluster_id)

    assert measured.epoch == income_cluster.first_epoch
    assert measured.busy_gpu_seconds == 2_500
    assert measured.leaked_gpu_seconds == 2_500 - 1_800
    assert running.epoch == income_cluster.first_epoch + 1
    assert running.busy_gpu_seconds is None
    assert running.leaked_gpu_seconds is None


def test_read_hours__several_payers_in_a_batch__counts_only_one_as_related(
    record, income_cluster, counter, customer, holder, issuer, session_key
):
    system = record.system()
    till = counter.till
    epoch = current_epoch()
    system.payments.depositFor(holder, 20 * USD, sender=customer)
    system.payments.authorise(session_key.address, till.gateway, 20 * USD, FOREVER, sender=holder)
    system.related.declare(income_cluster.cluster_id, holder, epoch, DOCUMENT, sender=issuer)
    before = till.collected(customer, session_key)

    till.collect(
        till.voucher(holder, session_key, 3 * USD),
        till.voucher(customer, session_key, before + 5 * USD),
    )
    income_cluster.receive(7 * USD)

    hour = hour_of(record, income_cluster, epoch)
    assert hour.paid_usd6 == (3 + 5 + 7) * USD
    assert hour.related_usd6 == 3 * USD
    assert hour.unknown_usd6 == 0


def test_read_hours__a_direct_payer_declared_later__counts_backwards(
    record, income_cluster, customer, issuer, registrar
):
    """The customer is declared related for the first two of three hours."""
    epoch = current_epoch()
    income_cluster.receive(4 * USD)
    assert hour_of(record, income_cluster, epoch).related_usd6 == 0
    chain.pending_timestamp = (epoch + 1) * EPOCH_SECONDS
    income_cluster.receive(2 * USD)
    record.system().related.declare(
        income_cluster.cluster_id, customer, epoch, DOCUMENT, sender=issuer
    )
    record.system().related.end(income_cluster.cluster_id, customer, DOCUMENT, sender=registrar)
    chain.pending_timestamp = (epoch + 2) * EPOCH_SECONDS
    income_cluster.receive(1 * USD)

    related = [hour_of(record, income_cluster, epoch + later).related_usd6 for later in range(3)]

    assert related == [4 * USD, 2 * USD, 0]


def test_relations__dated_back_ended_and_declared_again__are_two(
    record, income_cluster, customer, issuer, registrar
):
    related = record.system().related
    epoch = current_epoch()
    related.declare(income_cluster.cluster_id, customer, epoch, DOCUMENT, sender=issuer)
    related.declare(income_cluster.cluster_id, customer, epoch - 9, DOCUMENT, sender=issuer)
    related.end(income_cluster.cluster_id, customer, DOCUMENT, sender=registrar)
    chain.pending_timestamp = (epoch + 2) * EPOCH_SECONDS
    related.declare(income_cluster.cluster_id, customer, epoch + 2, DOCUMENT, sender=customer)

    async def read(client: ChainClient) -> list[Relation]:
        to = (await client.block()).number
        reader = RevenueAuditor(
            Platform(client, record.deployment), ClusterId(income_cluster.cluster_id)
        )
        return await reader.relations(to)

    account = Address(str(customer.address))
    assert query_chain(record.chain_id, read) == [
        Relation(account, Epoch(epoch - 9), Epoch(epoch)),
        Relation(account, Epoch(epoch + 2), None),
    ]


def test_read_hours__another_clusters_part_of_a_voucher__is_not_counted(
    record, income_cluster, counter, customer, holder, issuer, session_key
):
    """A voucher of $9 pays $4 to this cluster, and $5 to the other."""
    other, _ = income_cluster.scenario.live_cluster([holder], [10**6])
    epoch = current_epoch()
    record.system().related.declare(
        income_cluster.cluster_id, customer, epoch, DOCUMENT, sender=issuer
    )
    till = type(counter.till)(
        counter.till.payments, counter.till.gateway, (income_cluster.cluster_id, other)
    )
    spent = till.collected(customer, session_key)
    till.collect(till.voucher(customer, session_key, spent + 9 * USD, [(0, 4 * USD), (1, 5 * USD)]))

    hour = hour_of(record, income_cluster, epoch)

    assert hour.paid_usd6 == 4 * USD
    assert hour.related_usd6 == 4 * USD
    (theirs, *_) = read_hours(record, other, count=1)
    assert theirs.paid_usd6 == 5 * USD
    assert theirs.related_usd6 == 0


def test_table__of_the_hours__has_their_sums(record, income_cluster, charged):
    """The payment shows twice: in its hour's row, and in the total."""
    charged(2 * USD)
    output = Console(width=200, record=True)
    output.print(
        quality_table(
            income_cluster.cluster_id, read_hours(record, income_cluster.cluster_id, count=2)
        )
    )
    shown = output.export_text()
    assert shown.count("$2.00") == 2
    assert "not final" in shown
    assert "busy, not billed" in shown


def test_table__paid_but_no_billable_time__says_that_it_is_unknown():
    output = Console(width=200, record=True)
    hour = AuditedHour(
        Epoch(499_336), busy_gpu_seconds=3_600, billable_gpu_seconds=0, paid_usd6=5 * USD
    )
    output.print(quality_table(1, [hour]))
    unbilled = output.export_text()
    assert "it is not known which busy time was paid for" in unbilled
    assert "1.00 GPU-h" in unbilled
    assert "0.00 GPU-h" not in unbilled


def test_table__no_payment_and_no_billable_time__shows_zero_hours():
    output = Console(width=200, record=True)
    hour = AuditedHour(Epoch(499_336), busy_gpu_seconds=3_600, billable_gpu_seconds=0, paid_usd6=0)
    output.print(quality_table(1, [hour]))
    assert "0.00 GPU-h" in output.export_text()


@pytest.mark.parametrize(("asked", "returned"), [(1, 1), (3, 3), (9, 4)])
def test_read_hours__as_many_as_asked__the_newest_first_and_none_before_the_cluster(
    record, income_cluster, asked, returned
):
    travel_to_epoch(income_cluster.first_epoch + 3)
    found = read_hours(record, income_cluster.cluster_id, asked)
    newest = income_cluster.first_epoch + 3
    assert [hour.epoch for hour in found] == [newest - back for back in range(returned)]


def test_read_hours__paid_before_the_first_epoch__lists_that_hour_too(
    record, income_cluster, holder
):
    cluster_id, _ = income_cluster.scenario.live_cluster([holder], [10**6])
    first = int(record.system().registry.epochRange(cluster_id).firstEpoch)
    assert [hour.epoch for hour in read_hours(record, cluster_id)] == [first - 1]
    replace(income_cluster, cluster_id=cluster_id).receive(5 * USD)
    travel_to_epoch(first + 1)
    found = read_hours(record, cluster_id)
    assert [hour.epoch for hour in found] == [first + 1, first, first - 1]
    assert [hour.paid_usd6 for hour in found] == [0, 0, 5 * USD]


def test_read_hours__a_contract_in_between__its_payers_are_unknown(
    record, income_cluster, counter, customer, deployer, session_key
):
    payments = record.system().payments
    gateway = deployer.deploy(built.HostileWallet)
    payments.authorise(session_key.address, gateway, 10 * USD, FOREVER, sender=customer)
    till = counter.till.at(gateway)
    voucher = till.voucher(customer, session_key, 3 * USD)
    call = payments.collect.encode_input(voucher, till.works, ROOT)
    gateway.execute(payments, call, sender=customer)
    income_cluster.receive(1 * USD)

    hour = hour_of(record, income_cluster, current_epoch())

    assert hour.paid_usd6 == 4 * USD
    assert hour.related_usd6 == 0
    assert hour.unknown_usd6 == 3 * USD


@pytest.mark.parametrize("cluster_id", [0, 99, 2**32])
def test_read_hours__no_such_cluster__says_so(record, income_cluster, cluster_id):
    with pytest.raises(UnknownCluster, match=f"cluster {cluster_id} is not known"):
        read_hours(record, cluster_id)


def read_last_hour(
    record: Record, income_cluster: IncomeCluster, **limits: int
) -> list[AuditedHour]:
    """The last hour, read with these limits."""

    def hours(client: ChainClient) -> Coroutine[Any, Any, list[AuditedHour]]:
        reader = RevenueAuditor(
            Platform(client, record.deployment), ClusterId(income_cluster.cluster_id)
        )
        return reader.hours(1, **limits)

    return query_chain(record.chain_id, hours)


def test_hours__more_payments_than_are_read__refused_with_both_numbers(
    record, income_cluster, charged
):
    charged(2 * USD)
    income_cluster.receive(3 * USD)

    assert read_last_hour(record, income_cluster, most_payments=2)[0].paid_usd6 == 5 * USD
    with pytest.raises(Oversized, match="payments in the requested period: 2, but the limit is 1"):
        read_last_hour(record, income_cluster, most_payments=1)


def test_hours__more_declared_than_are_read__refused(
    record, income_cluster, customer, holder, issuer
):
    for account in (customer, holder):
        record.system().related.declare(
            income_cluster.cluster_id, account, current_epoch(), DOCUMENT, sender=issuer
        )
    income_cluster.receive(3 * USD)

    assert read_last_hour(record, income_cluster, most_relations=2)[0].related_usd6 == 3 * USD
    with pytest.raises(
        Oversized, match="related-party declarations to audit: 2, but the limit is 1"
    ):
        read_last_hour(record, income_cluster, most_relations=1)


def test_quality__a_day_of_full_power_without_work__warns_as_the_audit_does(
    record, income_cluster, terminal
):
    """The cluster has one GPU of 1,000 W."""
    travel_to_epoch(income_cluster.first_epoch + 24)
    for hour in range(24):
        income_cluster.report(hour, energy_wh=1_000)
    warning = f"energy without work, cluster {income_cluster.cluster_id}"

    shown = terminal.run(f"cluster quality {income_cluster.cluster_id}")
    audit = query_chain(
        record.chain_id, lambda node: SystemAudit(Platform(node, record.deployment)).run()
    )

    assert shown.exit_code == 0
    assert f"Warning: {warning}" in shown.stderr
    assert f"Warnings:\n  {warning}" in text_of(audit)
    (found,) = audit.to_json()["warnings"]
    assert found["from"] == income_cluster.start
    assert found["to"] == income_cluster.start + 24 * EPOCH_SECONDS
    assert found["text"].startswith("24,000 Wh were reported")


def test_paid__inference__less_its_fees_is_what_the_cluster_received(
    record, income_cluster, charged
):
    since = chain.blocks.height + 1
    before = income_cluster.state.received
    charged(3 * USD, 5 * USD)
    to = chain.blocks.height

    (paid,) = record.read(
        lambda platform: RevenueAuditor(platform, ClusterId(1)).paid([], since, to)
    )

    assert paid.amount_usd6 == 8 * USD
    assert paid.amount_usd6 - paid.fees_usd6 == income_cluster.state.received - before
