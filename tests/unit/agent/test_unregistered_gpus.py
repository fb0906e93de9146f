from __future__ import annotations

from collections.abc import Callable

import httpx
import pytest

from rackstream.agent.outbox import Delivery, Outbox
from rackstream.agent.unregistered_gpus import CLOCK_TOLERANCE_MS, UnregisteredGpus
from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.samples import Sample
from rackstream.types import STILL_IN_SERVICE_MS, Address, ClusterId
from tests.unit.agent.batches import SIGNER, A, B, C, make, undelivered, unregistered_gpus

HOUR_MS = 3_600_000
OTHER = Address("0x90F79bf6EB2c4f870365E785982E1f101E93b906")
OLD, NEW = gpu_id_of("GPU-old"), gpu_id_of("GPU-new")


def listing(**agents: Address) -> httpx.Response:
    """A list of GPUs with their agents."""
    gpus = [
        GpuRecord(f"GPU-{name}", agent, 0, STILL_IN_SERVICE_MS, 60_000)
        for name, agent in agents.items()
    ]
    return httpx.Response(200, text=GpuSet(ClusterId(1), gpus).to_manifest())


def both() -> httpx.Response:
    return listing(old=SIGNER.address, new=SIGNER.address)


def without_new() -> httpx.Response:
    return listing(old=SIGNER.address)


def of_another() -> httpx.Response:
    return listing(old=SIGNER.address, new=OTHER)


def starting() -> httpx.Response:
    return httpx.Response(503)


def broken() -> httpx.Response:
    return httpx.Response(200, text="<html>")


def unreachable() -> httpx.Response:
    raise httpx.ConnectError("down")


class Lists:
    """The answers of three reporters, and how often each was asked."""

    def __init__(self, *answers: Callable[[], httpx.Response]) -> None:
        self.answers = answers
        self.times = 0
        self.early_epochs: tuple[str, ...] = ()
        """Before the new GPU was registered."""

    def handle(self, request: httpx.Request) -> httpx.Response:
        assert request.url.path == "/v1/clusters/1/gpus"
        self.times += request.url.host == "a"
        if request.url.params.get("epoch") in self.early_epochs:
            return without_new()
        return self.answers["abc".index(request.url.host)]()


@pytest.fixture
def outbox(outbox_at: Callable[..., Outbox]) -> Outbox:
    """With a sample of each GPU in the first and third batch."""
    outbox = outbox_at(A, B, C)
    outbox.append(make(5, Sample(OLD, 5, 0, 0, 0, 0), Sample(NEW, 5, 0, 0, 0, 0)), 0)
    outbox.append(make(HOUR_MS), 0)
    later = HOUR_MS + 5
    outbox.append(make(later, Sample(OLD, later, 0, 0, 0, 0), Sample(NEW, later, 0, 0, 0, 0)), 0)
    return outbox


def first(outbox: Outbox) -> Delivery:
    delivery = outbox.next_for(A)
    assert delivery is not None
    return delivery


def of(outbox: Outbox, lists: Lists) -> UnregisteredGpus:
    client = httpx.AsyncClient(transport=httpx.MockTransport(lists.handle))
    return unregistered_gpus(outbox, client, (A, B, C))


@pytest.mark.parametrize(
    "answers",
    [
        (without_new, without_new, both),
        (without_new, of_another, unreachable),
        (of_another, of_another, of_another),
    ],
)
async def test_leave_out__most_reporters_agree__signs_all_batches_again_in_order(outbox, answers):
    unregistered = of(outbox, Lists(*answers))
    assert await unregistered.leave_out(NEW, first(outbox))
    assert unregistered.left_out == {NEW}
    batches = undelivered(outbox, A)
    assert [batch.sequence for batch in batches] == [4, 5, 6]
    assert [batch.through_ms for batch in batches] == [5, HOUR_MS, HOUR_MS + 5]
    assert [[sample.gpu for sample in batch.samples] for batch in batches] == [[OLD], [], [OLD]]


@pytest.mark.parametrize(
    "answers",
    [
        (without_new, both, both),
        (without_new, starting, both),
        (without_new, unreachable, broken),
    ],
)
async def test_leave_out__most_reporters_do_not_agree__changes_nothing(outbox, answers):
    unregistered = of(outbox, Lists(*answers))
    assert not await unregistered.leave_out(NEW, first(outbox))
    assert unregistered.left_out == frozenset()
    assert [batch.sequence for batch in undelivered(outbox, A)] == [1, 2, 3]


async def test_leave_out__registered_since__drops_only_the_earlier_samples(outbox):
    lists = Lists(both, both, both)
    lists.early_epochs = ("0",)
    unregistered = of(outbox, lists)
    assert await unregistered.leave_out(NEW, first(outbox))
    assert unregistered.left_out == frozenset()
    batches = undelivered(outbox, A)
    assert [[sample.gpu for sample in batch.samples] for batch in batches] == [
        [OLD],
        [],
        sorted([OLD, NEW]),
    ]


async def test_leave_out__gpu_not_in_the_batch__changes_nothing(outbox):
    lists = Lists(without_new, without_new, without_new)
    assert not await of(outbox, lists).leave_out(gpu_id_of("GPU-third"), first(outbox))
    assert lists.times == 0


async def test_leave_out__refused_by_two_reporters__is_replaced_once(outbox):
    lists = Lists(without_new, without_new, without_new)
    unregistered = of(outbox, lists)
    refused = first(outbox)
    assert await unregistered.leave_out(NEW, refused)
    assert await unregistered.leave_out(NEW, refused)
    assert lists.times == 1
    assert [batch.sequence for batch in undelivered(outbox, A)] == [4, 5, 6]


async def test_refresh__registered_in_the_next_hour__is_no_longer_left_out(outbox):
    lists = Lists(without_new, without_new, without_new)
    unregistered = of(outbox, lists)
    await unregistered.refresh(2 * HOUR_MS - 5)
    await unregistered.leave_out(NEW, first(outbox))
    lists.answers = (both, both, both)
    await unregistered.refresh(2 * HOUR_MS - 1)
    assert lists.times == 1
    assert unregistered.left_out == {NEW}
    await unregistered.refresh(2 * HOUR_MS)
    assert lists.times == 2
    assert unregistered.left_out == frozenset()


async def test_refresh__reporters_clocks_are_behind__asks_again_after_a_minute(outbox):
    lists = Lists(without_new, without_new, without_new)
    unregistered = of(outbox, lists)
    await unregistered.leave_out(NEW, first(outbox))
    await unregistered.refresh(2 * HOUR_MS)
    lists.answers = (both, both, both)
    await unregistered.refresh(2 * HOUR_MS + CLOCK_TOLERANCE_MS - 1)
    assert unregistered.left_out == {NEW}
    await unregistered.refresh(2 * HOUR_MS + CLOCK_TOLERANCE_MS)
    assert unregistered.left_out == frozenset()
