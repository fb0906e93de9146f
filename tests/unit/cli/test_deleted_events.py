"""Commands that read past events do not believe a node that has deleted them."""

import pytest

from rackstream.chain.deployments import ContractRecord, Deployment
from rackstream.domain.errors import EventsUnavailable
from rackstream.domain.types import Address
from rackstream.library.verbs import statements
from rackstream.sell.payments.reader import find_stuck, trace_payment
from tests.support.deployments.income import read_hours

# An event that the node does not have.
ORIGIN_WITHOUT_EVENT = ContractRecord(Address("0x" + "c0" * 20), 1, "0x", {}, "0x", "0x")


def test_queries__node_without_the_first_event__refused_by_name(
    record, income_cluster, charged, holder, monkeypatch
):
    (payment,) = charged(1_000)
    monkeypatch.setattr(Deployment, "origin", ORIGIN_WITHOUT_EVENT)
    for query in (
        lambda: record.read(lambda platform: find_stuck(platform, income_cluster.cluster_id)),
        lambda: read_hours(record, income_cluster.cluster_id),
        lambda: record.read(
            lambda platform: statements.read(platform, Address(holder.address), 2026, "UTC")
        ),
        lambda: record.read(lambda platform: trace_payment(platform, payment)),
    ):
        with pytest.raises(EventsUnavailable):
            query()
