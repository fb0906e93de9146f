"""Random offers, rentals, shifts, extensions, keys, transfers, early ends and GPU failures, on the
real contract. Each machine's `access` restarts after every event, and sometimes finds no node.

A set of GPUs stands in for the reporter's answer about their health.
"""

import random
from collections import Counter
from contextlib import suppress
from dataclasses import replace
from unittest.mock import patch

import pytest

from rackstream.chain.leases.book import read_book
from rackstream.domain.errors import ChainUnavailable
from rackstream.domain.leases.ssh_key import parse_ssh_key
from rackstream.domain.telemetry.epochs import epoch_start
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.types import STILL_IN_SERVICE_MS
from rackstream.sell.leases import assignment, keys, plans
from rackstream.sell.leases.extension import plan_extension
from rackstream.sell.leases.messages import LeaseRefused
from tests.support.contracts.scenario import USD, travel_to_epoch
from tests.support.features.gpu_leases import MIRA, NOAH, public_key
from tests.support.features.leased_machine import LeasedMachine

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

    def __init__(self, record, gpus, operator, customers, machines, run_async):
        self.record = record
        self.gpus = gpus
        self.operator = operator
        self.customers = {account.address: account for account in customers}
        self.machines = machines
        self.run_async = run_async
        self.keys = {}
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
        self.book_hours(
            self.idle_customer(), self.epoch + self.draw.randint(1, 3), self.draw.randint(1, 5)
        )

    def book_shifts(self):
        """A team books three consecutive hours from one wallet, in any order."""
        holder = self.idle_customer()
        for shift in self.draw.sample([1, 2, 3], k=3):
            self.book_hours(holder, self.epoch + shift, hours=1, max_gpus=1)

    def book_hours(self, holder, epoch, hours, max_gpus=5):
        posted = self.pick([posted for posted in self.book.offers.values() if posted.gpus_left])
        order = posted.short_id, self.draw.randint(1, min(posted.gpus_left, max_gpus)), hours
        customer = self.customers[holder]
        starts_at = epoch_start(epoch)
        self.send(customer, plans.plan_rental, *order, starts_at=starts_at)
        self.serve_newest()
        lease_id = self.leases[-1].lease_id
        line = public_key(lease_id)
        self.send(customer, keys.plan_first_key, lease_id, parse_ssh_key(line))
        self.keys[lease_id] = line.decode()

    def extend(self):
        in_order = sorted(self.live(), key=lambda lease: lease.from_epoch)
        last = self.pick(list({lease.holder: lease for lease in in_order}.values()))
        hours = self.draw.randint(1, 3)
        self.send(self.customers[last.holder], plan_extension, last.lease_id, hours)
        self.serve_newest()
        new_id = self.leases[-1].lease_id
        self.send(self.customers[last.holder], keys.plan_kept_key, new_id, renews=last.lease_id)
        self.keys[new_id] = self.keys[last.lease_id]

    def change_key(self):
        self.set_key(self.pick(self.live()), public_key(self.draw.randint(100, 255)))

    def revoke_key(self):
        self.set_key(self.pick(self.live()), None)

    def set_key(self, lease, line):
        """Half of the commands are killed after their first transaction. That one reaches only the
        leases with the same key."""
        old_key = self.keys[lease.lease_id]
        step_count = self.draw.choice([1, None]) if old_key else None

        async def plan_key(*arguments):
            plan = await keys.plan_key(*arguments)
            return replace(plan, steps=plan.steps[:step_count])

        key = line and parse_ssh_key(line)
        self.send(self.customers[lease.holder], plan_key, lease.lease_id, key)
        own = {part.from_epoch: part for part in self.live() if part.holder == lease.holder}
        self.seen["key of a stay"] += lease.until_epoch in own
        while lease:
            if step_count is None or self.keys[lease.lease_id] == old_key:
                self.keys[lease.lease_id] = line and line.decode()
            lease = own.get(lease.until_epoch)

    def transfer(self):
        lease = self.pick([lease for lease in self.live() if not lease.early_end])
        self.send(
            self.customers[lease.holder], plans.plan_transfer, lease.lease_id, self.idle_customer()
        )
        self.keys[lease.lease_id] = None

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

    def serve_newest(self):
        with suppress(LeaseRefused):
            self.assign(self.leases[-1])
        lease = self.leases[-1]
        assert len(lease.gpu_ids) == lease.gpus
        for hour in lease.hours:
            assert sum(other.gpus for other in self.leases if other.covers(hour)) <= 8

    def check(self):
        for lease in self.live():
            assert (lease.valid_key and lease.valid_key.line) == self.keys[lease.lease_id]
        for hour in range(self.epoch, self.epoch + 2 * HOURS):
            placements = filter(None, (lease.placement_in(hour) for lease in self.leases))
            assigned = [gpu for placement in placements for gpu in placement.gpu_ids]
            assert len(assigned) == len(set(assigned))
        for agent in MACHINES:
            self.check_files(agent)

    def check_files(self, agent):
        """Restart a machine's `access`, and compare what it deletes with the stays that end, and
        the keys that it admits with the newest ones."""
        running = {lease.holder: lease for lease in self.leases if lease.covers(self.epoch)}
        stays = self.stays[agent]
        ended = [stays.pop(holder) for holder in stays.keys() - running.keys()]
        for holder, lease in running.items():
            placement = lease.placement_in(self.epoch)
            if placement and any(self.gpus.get(gpu).agent == agent for gpu in placement.gpu_ids):
                self.seen["stayed"] += stays.setdefault(holder, lease.lease_id) != lease.lease_id

        machine = self.machines[agent]
        if self.draw.random() < 0.3:
            with patch.object(
                machine.client, "block", side_effect=ChainUnavailable("node", "down")
            ):
                assert self.run_async(machine.restart_and_poll(self.epoch)) == []
            for grant in machine.hook.opened.values():
                if grant.until <= epoch_start(self.epoch):
                    assert machine.access[grant.lease_id] == (None, [])
                    self.seen["locked"] += 1
        deleted = self.run_async(machine.restart_and_poll(self.epoch))
        assert sorted(deleted) == sorted(ended)
        assert {grant.holder: grant.lease_id for grant in machine.hook.opened.values()} == stays
        admitted = {holder: machine.access[first_id][0] for holder, first_id in stays.items()}
        assert admitted == {holder: self.keys[running[holder].lease_id] for holder in stays}
        self.seen["deleted"] += len(deleted)


def test_market__random_events__no_gpu_twice_no_silent_shortage_no_old_key_and_no_lost_files(
    record, income_cluster, gpus, operator, accounts, client, run_async, tmp_path, monkeypatch
):
    customers = [accounts[number] for number in range(7)]
    for customer in customers:
        income_cluster.scenario.give_usd(customer, 10_000 * USD)
    machines = {
        agent: LeasedMachine(tmp_path / agent, client, record.deployment, uuids)
        for agent, uuids in MACHINES.items()
    }
    market = Market(record, gpus, operator, customers, machines, run_async)
    monkeypatch.setattr(assignment, "failing_gpus", lambda *_: market.failing)
    market.offer()
    events = {"offer": 2, "rent": 4, "extend": 3, "transfer": 1, "end": 1, "fail": 2}
    events |= {"change_key": 2, "revoke_key": 2, "book_shifts": 1}

    for hour in range(HOURS):
        market.epoch = income_cluster.first_epoch + hour + 1
        travel_to_epoch(market.epoch)
        income_cluster.report(hour, 0)
        market.check()
        for event in market.draw.choices(list(events), events.values(), k=4):
            with suppress(LeaseRefused):
                getattr(market, event)()
                market.seen[event] += 1
            market.check()

    assert set(+market.seen) == {*events, "stayed", "deleted", "locked", "key of a stay"}
