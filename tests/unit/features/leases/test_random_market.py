"""Random offers, rentals, extensions, transfers, early ends and GPU failures, on the real contract.

A set of GPUs stands in for the reporter's answer about their health.
"""

import asyncio
import json
import random
from collections import Counter
from contextlib import suppress

import pytest

from rackstream.access.grants import grants_in
from rackstream.access.hook_runner import HookRunner
from rackstream.chain.leases.book import read_book
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.features.leases import assignment, plans
from rackstream.features.leases.extension import plan_extension
from rackstream.features.leases.messages import LeaseRefused
from rackstream.types import STILL_IN_SERVICE_MS
from tests.support.contracts.scenario import USD, travel_to_epoch
from tests.support.features.gpu_leases import MIRA, NOAH

MACHINES = {MIRA: "abcd", NOAH: "efgh"}
HOURS = 24


@pytest.fixture(scope="module")
def gpus():
    owned = [(uuid, agent) for agent, uuids in MACHINES.items() for uuid in uuids]
    return GpuSet(1, (GpuRecord(*gpu, 0, STILL_IN_SERVICE_MS, 60_000) for gpu in owned))


@pytest.fixture(scope="module")
def lease():
    """This market starts without one."""


class Market:
    """Each customer has one series of leases at a time, so its stay is its unbroken hours."""

    def __init__(self, record, gpus, operator, customers, folder):
        self.record = record
        self.gpus = gpus
        self.operator = operator
        self.customers = {account.address: account for account in customers}
        self.folder = folder
        self.draw = random.Random(7)
        self.epoch = 0
        self.leases = []
        self.failing = set()
        self.stays = {agent: {} for agent in MACHINES}
        self.seen = Counter()

    def send(self, account, planner, *arguments, **options):
        """Returns the terms that the account saw."""
        terms = []

        async def noting(*values, **named):
            plan = await planner(*values, **named)
            terms.extend(plan.terms)
            return plan

        self.record.send(account, noting, *arguments, **options)
        self.book = self.record.read(read_book)
        self.leases = list(self.book.leases.values())
        return " ".join(terms)

    def pick(self, candidates):
        if not candidates:
            raise LeaseRefused("there is nothing to choose from")
        return self.draw.choice(candidates)

    def live(self):
        return [
            lease for lease in self.leases if lease.until_epoch > max(self.epoch, lease.from_epoch)
        ]

    def idle_customer(self):
        return self.pick(sorted(self.customers.keys() - {lease.holder for lease in self.live()}))

    def offer(self):
        price_usd6 = self.draw.randint(USD, 3 * USD)
        self.send(self.operator, plans.plan_offer, 1, gpus=8, price_usd6=price_usd6, hours=48)

    def rent(self):
        posted = self.pick([posted for posted in self.book.offers.values() if posted.gpus_left])
        gpus = self.draw.randint(1, min(posted.gpus_left, 5))
        order = posted.short_id, gpus, self.draw.randint(1, 5)
        starts_at = epoch_start(self.epoch + self.draw.randint(1, 3))
        customer = self.customers[self.idle_customer()]
        self.serve_newest(self.send(customer, plans.plan_rental, *order, starts_at=starts_at))

    def extend(self):
        last = self.pick(list({lease.holder: lease for lease in self.live()}.values()))
        hours = self.draw.randint(1, 3)
        self.serve_newest(
            self.send(self.customers[last.holder], plan_extension, last.lease_id, hours)
        )

    def transfer(self):
        lease = self.pick([lease for lease in self.live() if not lease.early_end])
        self.send(
            self.customers[lease.holder], plans.plan_transfer, lease.lease_id, self.idle_customer()
        )

    def end(self):
        lease = self.pick([lease for lease in self.live() if lease.until_epoch > self.epoch + 1])
        self.send(self.customers[lease.holder], plans.plan_end, lease.lease_id)

    def fail(self):
        """A GPU fails, the operator assigns its lease again, and the GPU is repaired."""
        lease = self.pick([lease for lease in self.live() if lease.until_epoch > self.epoch + 1])
        broken = self.pick(sorted(lease.gpu_ids))
        self.failing = {broken}
        terms = self.assign(lease)
        self.failing = set()
        is_kept = broken in self.book.lease(lease.lease_id).gpu_ids
        assert is_kept == ("no healthy GPU is free" in terms)

    def assign(self, lease):
        return self.send(
            self.operator, assignment.plan_gpus, lease.lease_id, lambda *_: self.gpus, host="node"
        )

    def serve_newest(self, terms):
        with suppress(LeaseRefused):
            self.assign(self.leases[-1])
        lease = self.leases[-1]
        is_warned = "Warning: the cluster has" in terms
        is_short = len(lease.gpu_ids) < lease.gpus
        is_overbooked = any(
            sum(other.gpus for other in self.leases if other.covers(hour)) > 8
            for hour in lease.hours
        )
        assert is_warned == (is_short or is_overbooked)
        self.seen["warned"] += is_warned

    def check(self):
        for hour in range(self.epoch, self.epoch + 2 * HOURS):
            placements = filter(None, (lease.placement_in(hour) for lease in self.leases))
            assigned = [gpu for placement in placements for gpu in placement.gpu_ids]
            assert len(assigned) == len(set(assigned))
        for agent in MACHINES:
            self.check_files(agent)

    def check_files(self, agent):
        """Restart a machine's `access`, and compare what it deletes with the stays that end."""
        running = {lease.holder: lease for lease in self.leases if lease.covers(self.epoch)}
        stays = self.stays[agent]
        ended = [stays.pop(holder) for holder in stays.keys() - running.keys()]
        for holder, lease in running.items():
            placement = lease.placement_in(self.epoch)
            if placement and any(self.gpus.get(gpu).agent == agent for gpu in placement.gpu_ids):
                self.seen["stayed"] += stays.setdefault(holder, lease.lease_id) != lease.lease_id

        log = self.folder / "deleted"
        log.write_text("")
        script = 'grant=$(cat); test "$1" = open || echo "$grant" >> "$0"'
        hook = HookRunner(["sh", "-c", script, log], self.folder / agent, timeout_seconds=60)
        asyncio.run(hook.apply(grants_in(self.epoch, self.leases, MACHINES[agent], hook.opened), 1))
        deleted = [json.loads(line)["leaseId"] for line in log.read_text().splitlines()]
        assert sorted(deleted) == sorted(ended)
        assert {grant.holder: grant.lease_id for grant in hook.opened.values()} == stays
        self.seen["deleted"] += len(deleted)


def test_market__random_events__no_gpu_twice_no_silent_shortage_and_no_lost_files(
    record, income_cluster, gpus, operator, accounts, tmp_path, monkeypatch
):
    customers = [accounts[number] for number in range(7)]
    for customer in customers:
        income_cluster.scenario.give_usd(customer, 10_000 * USD)
    market = Market(record, gpus, operator, customers, tmp_path)
    monkeypatch.setattr(assignment, "failing_gpus", lambda *_: market.failing)
    market.offer()
    events = {"offer": 2, "rent": 4, "extend": 3, "transfer": 1, "end": 1, "fail": 2}

    for hour in range(HOURS):
        market.epoch = income_cluster.first_epoch + hour + 1
        travel_to_epoch(market.epoch)
        income_cluster.report(hour, 0)
        market.check()
        for event in market.draw.choices(list(events), events.values(), k=3):
            with suppress(LeaseRefused):
                getattr(market, event)()
                market.seen[event] += 1
            market.check()

    assert set(+market.seen) == {*events, "warned", "stayed", "deleted"}
