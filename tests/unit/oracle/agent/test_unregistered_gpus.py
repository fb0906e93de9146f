from collections.abc import Callable

import httpx
import pytest

from rackstream.domain.signing.codec import gpu_id_of
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.samples import Sample
from rackstream.domain.types import STILL_IN_SERVICE_MS, Address, ClusterId
from rackstream.oracle.agent.outbox import Delivery, Outbox
from rackstream.oracle.agent.unregistered_gpus import CLOCK_TOLERANCE_MS, UnregisteredGpus
from tests.unit.oracle.agent.batches import (
    REPORTER_A,
    REPORTER_B,
    REPORTER_C,
    SIGNER,
    batch_factory,
    undelivered,
    unregistered_gpus,
)

HOUR_MS = 3_600_000
OTHER = Address("0x90F79bf6EB2c4f870365E785982E1f101E93b906")
OLD_GPU, NEW_GPU = gpu_id_of("GPU-old"), gpu_id_of("GPU-new")


def listing(**agents: Address) -> httpx.Response:
    """A list of GPUs with their agents."""
    gpus = [
        GpuRecord(f"GPU-{name}", agent, 0, STILL_IN_SERVICE_MS, 60_000)
        for name, agent in agents.items()
    ]
    return httpx.Response(200, text=GpuSet(ClusterId(1), gpus).to_manifest())


def lists_both_gpus() -> httpx.Response:
    return listing(old=SIGNER.address, new=SIGNER.address)


def lacks_new_gpu() -> httpx.Response:
    return listing(old=SIGNER.address)


def lists_another_agent() -> httpx.Response:
    return listing(old=SIGNER.address, new=OTHER)


def starting() -> httpx.Response:
    return httpx.Response(503)


def broken() -> httpx.Response:
    return httpx.Response(200, text="<html>")


def unreachable() -> httpx.Response:
    raise httpx.ConnectError("down")


class Reporters:
    """The answers of three reporters, and how often each was asked."""

    def __init__(self, *answers: Callable[[], httpx.Response]) -> None:
        self.answers = answers
        self.requests_to_each = 0
        self.epochs_before_registration: tuple[str, ...] = ()

    def handle(self, request: httpx.Request) -> httpx.Response:
        assert request.url.path == "/v1/clusters/1/gpus"
        self.requests_to_each += request.url.host == "a"
        if request.url.params.get("epoch") in self.epochs_before_registration:
            return lacks_new_gpu()
        return self.answers["abc".index(request.url.host)]()


@pytest.fixture
def outbox(open_outbox: Callable[..., Outbox]) -> Outbox:
    """With a sample of each GPU in the first and third batch."""
    outbox = open_outbox(REPORTER_A, REPORTER_B, REPORTER_C)
    outbox.append(
        batch_factory(5, Sample(OLD_GPU, 5, 0, 0, 0, 0), Sample(NEW_GPU, 5, 0, 0, 0, 0)), 0
    )
    outbox.append(batch_factory(HOUR_MS), 0)
    later = HOUR_MS + 5
    outbox.append(
        batch_factory(
            later, Sample(OLD_GPU, later, 0, 0, 0, 0), Sample(NEW_GPU, later, 0, 0, 0, 0)
        ),
        0,
    )
    return outbox


def first_delivery(outbox: Outbox) -> Delivery:
    delivery = outbox.next_for(REPORTER_A)
    assert delivery is not None
    return delivery


def tracker_for(outbox: Outbox, reporters: Reporters) -> UnregisteredGpus:
    client = httpx.AsyncClient(transport=httpx.MockTransport(reporters.handle))
    return unregistered_gpus(outbox, client, (REPORTER_A, REPORTER_B, REPORTER_C))


@pytest.mark.parametrize(
    "answers",
    [
        (lacks_new_gpu, lacks_new_gpu, lists_both_gpus),
        (lacks_new_gpu, lists_another_agent, unreachable),
        (lists_another_agent, lists_another_agent, lists_another_agent),
    ],
)
async def test_leave_out__most_reporters_agree__signs_all_batches_again_in_order(outbox, answers):
    """The outbox has batches 1 to 3. The first and the third have a sample of each GPU."""
    unregistered = tracker_for(outbox, Reporters(*answers))

    assert await unregistered.leave_out(NEW_GPU, first_delivery(outbox))
    assert unregistered.left_out == {NEW_GPU}
    batches = undelivered(outbox, REPORTER_A)
    assert [batch.sequence for batch in batches] == [4, 5, 6]
    assert [batch.through_ms for batch in batches] == [5, HOUR_MS, HOUR_MS + 5]
    assert [[sample.gpu for sample in batch.samples] for batch in batches] == [
        [OLD_GPU],
        [],
        [OLD_GPU],
    ]


@pytest.mark.parametrize(
    "answers",
    [
        (lacks_new_gpu, lists_both_gpus, lists_both_gpus),
        (lacks_new_gpu, starting, lists_both_gpus),
        (lacks_new_gpu, unreachable, broken),
    ],
)
async def test_leave_out__most_reporters_do_not_agree__changes_nothing(outbox, answers):
    """The outbox has batches 1 to 3."""
    unregistered = tracker_for(outbox, Reporters(*answers))
    assert not await unregistered.leave_out(NEW_GPU, first_delivery(outbox))
    assert unregistered.left_out == frozenset()
    assert [batch.sequence for batch in undelivered(outbox, REPORTER_A)] == [1, 2, 3]


async def test_leave_out__registered_since__drops_only_the_earlier_samples(outbox):
    """The outbox has three batches: both GPUs in epoch 0, no samples, both GPUs in epoch 1."""
    reporters = Reporters(lists_both_gpus, lists_both_gpus, lists_both_gpus)
    reporters.epochs_before_registration = ("0",)
    unregistered = tracker_for(outbox, reporters)

    assert await unregistered.leave_out(NEW_GPU, first_delivery(outbox))
    assert unregistered.left_out == frozenset()
    batches = undelivered(outbox, REPORTER_A)
    assert [[sample.gpu for sample in batch.samples] for batch in batches] == [
        [OLD_GPU],
        [],
        sorted([OLD_GPU, NEW_GPU]),
    ]


async def test_leave_out__thousands_of_new_gpus__leave_in_one_round(open_outbox):
    new = [gpu_id_of(f"GPU-{number}") for number in range(4_000)]
    outbox = open_outbox(REPORTER_A, REPORTER_B, REPORTER_C)
    outbox.append(batch_factory(5, *(Sample(gpu, 5, 0, 0, 0, 0) for gpu in [OLD_GPU, *new])), 0)
    unregistered = tracker_for(outbox, Reporters(lacks_new_gpu, lacks_new_gpu, lacks_new_gpu))

    assert await unregistered.leave_out(new[0], first_delivery(outbox))
    assert unregistered.left_out == set(new)
    (batch,) = undelivered(outbox, REPORTER_A)
    assert [sample.gpu for sample in batch.samples] == [OLD_GPU]


async def test_leave_out__gpu_replaced_since__keeps_the_samples_of_its_own_hours(outbox):
    def lists_only_new_gpu():
        return listing(new=SIGNER.address)

    reporters = Reporters(lists_only_new_gpu, lists_only_new_gpu, lists_only_new_gpu)
    reporters.epochs_before_registration = ("0",)

    assert await tracker_for(outbox, reporters).leave_out(NEW_GPU, first_delivery(outbox))
    assert [sample.gpu for sample in undelivered(outbox, REPORTER_A)[0].samples] == [OLD_GPU]


async def test_leave_out__gpu_not_in_the_batch__changes_nothing(outbox):
    reporters = Reporters(lacks_new_gpu, lacks_new_gpu, lacks_new_gpu)
    assert not await tracker_for(outbox, reporters).leave_out(
        gpu_id_of("GPU-third"), first_delivery(outbox)
    )
    assert reporters.requests_to_each == 0


async def test_leave_out__refused_by_two_reporters__is_replaced_once(outbox):
    """The outbox has batches 1 to 3, which are signed again as 4 to 6."""
    reporters = Reporters(lacks_new_gpu, lacks_new_gpu, lacks_new_gpu)
    unregistered = tracker_for(outbox, reporters)
    refused = first_delivery(outbox)

    assert await unregistered.leave_out(NEW_GPU, refused)
    assert await unregistered.leave_out(NEW_GPU, refused)
    assert reporters.requests_to_each == 2, "for the batch's hour, and for the present"
    assert [batch.sequence for batch in undelivered(outbox, REPORTER_A)] == [4, 5, 6]


async def test_refresh__registered_in_the_next_hour__is_no_longer_left_out(outbox):
    reporters = Reporters(lacks_new_gpu, lacks_new_gpu, lacks_new_gpu)
    unregistered = tracker_for(outbox, reporters)
    await unregistered.refresh(now_ms=2 * HOUR_MS - 5)
    await unregistered.leave_out(NEW_GPU, first_delivery(outbox))

    # The GPU is registered now, but the reporters are not asked again within the hour.
    reporters.answers = (lists_both_gpus, lists_both_gpus, lists_both_gpus)
    reporters.requests_to_each = 0
    await unregistered.refresh(now_ms=2 * HOUR_MS - 1)
    assert reporters.requests_to_each == 0
    assert unregistered.left_out == {NEW_GPU}

    await unregistered.refresh(now_ms=2 * HOUR_MS)
    assert reporters.requests_to_each == 1
    assert unregistered.left_out == frozenset()


async def test_refresh__reporters_clocks_are_behind__asks_again_after_a_minute(outbox):
    reporters = Reporters(lacks_new_gpu, lacks_new_gpu, lacks_new_gpu)
    unregistered = tracker_for(outbox, reporters)
    await unregistered.leave_out(NEW_GPU, first_delivery(outbox))
    await unregistered.refresh(now_ms=2 * HOUR_MS)
    reporters.answers = (lists_both_gpus, lists_both_gpus, lists_both_gpus)
    await unregistered.refresh(now_ms=2 * HOUR_MS + CLOCK_TOLERANCE_MS - 1)
    assert unregistered.left_out == {NEW_GPU}

    await unregistered.refresh(now_ms=2 * HOUR_MS + CLOCK_TOLERANCE_MS)
    assert unregistered.left_out == frozenset()
