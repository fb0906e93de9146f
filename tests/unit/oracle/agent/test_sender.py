import asyncio
import json
from collections import defaultdict
from collections.abc import Callable
from contextlib import asynccontextmanager
from typing import Any

import httpx
import pytest
from structlog.testing import capture_logs

from rackstream.domain.errors import UnknownGpu, WrongAgent
from rackstream.domain.signing.codec import gpu_id_of, to_hex
from rackstream.domain.telemetry.gpu_set import GpuRecord, GpuSet
from rackstream.domain.telemetry.samples import Sample, SampleBatch, parse_batch
from rackstream.domain.types import STILL_IN_SERVICE_MS, ClusterId
from rackstream.oracle.agent import sender as sender_module
from rackstream.oracle.agent.errors import OutboxUnavailable
from rackstream.oracle.agent.outbox import Outbox, Refusal
from rackstream.oracle.agent.sender import Sender, Verdict, read_answer
from tests.unit.oracle.agent.batches import (
    REPORTER_A,
    REPORTER_B,
    SIGNER,
    batch_factory,
    undelivered_sequences,
    unregistered_gpus,
)

Answer = httpx.Response | Exception


class Reporters:
    """Answers by host, and records the requests."""

    def __init__(self, answer: Callable[[str, int, int], Answer]) -> None:
        """`answer`: called with host, sequence number and number of attempts."""
        self._answer = answer
        self.received: dict[str, list[int]] = defaultdict(list)

    def handle(self, request: httpx.Request) -> httpx.Response:
        assert request.url.path == "/v1/samples"
        assert request.headers["content-type"] == "application/json"
        host = str(request.url.host)
        sequence = json.loads(request.content)["sequence"]
        self.received[host].append(sequence)
        answer = self._answer(host, sequence, self.received[host].count(sequence))
        if isinstance(answer, Exception):
            raise answer
        return answer


@pytest.fixture(autouse=True)
def quick(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sender_module, "FIRST_WAIT_SECONDS", 0.001)


@pytest.fixture
def outbox_with(open_outbox: Callable[..., Outbox]) -> Callable[..., Outbox]:
    def filled(batches: int) -> Outbox:
        outbox = open_outbox(REPORTER_A, REPORTER_B)
        for _ in range(batches):
            outbox.append(batch_factory(), stored_ms=0)
        return outbox

    return filled


@asynccontextmanager
async def sending(outbox: Outbox, reporters: Reporters) -> Any:
    async with sending_to(outbox, reporters.handle) as sender:
        yield sender


@asynccontextmanager
async def sending_to(outbox: Outbox, handle: Callable[[httpx.Request], httpx.Response]) -> Any:
    async with httpx.AsyncClient(transport=httpx.MockTransport(handle)) as client:
        unregistered = unregistered_gpus(outbox, client)
        sender = Sender(outbox, client, (REPORTER_A, REPORTER_B), unregistered, retry_max_s=0.01)
        task = asyncio.create_task(sender.run())
        yield sender
        task.cancel()
        await asyncio.gather(task, return_exceptions=True)


async def until(is_so: Callable[[], bool]) -> None:
    async with asyncio.timeout(60):
        while not is_so():  # noqa: ASYNC110 - what is waited for has no event to offer
            await asyncio.sleep(0.002)


async def until_delivered(outbox: Outbox) -> None:
    await until(lambda: outbox.undelivered(REPORTER_A) == outbox.undelivered(REPORTER_B) == 0)


def always_accept(host: str, sequence: int, attempt: int) -> Answer:
    return httpx.Response(202)


async def test_run__all_accept__all_get_every_batch_in_order(outbox_with):
    outbox = outbox_with(batches=3)
    reporters = Reporters(always_accept)
    async with sending(outbox, reporters) as sender:
        await until_delivered(outbox)
        outbox.append(batch_factory(), stored_ms=0)
        sender.wake()
        await until_delivered(outbox)
    assert reporters.received == {"a": [1, 2, 3, 4], "b": [1, 2, 3, 4]}


async def test_run__one_down__the_other_gets_every_batch(outbox_with):
    outbox = outbox_with(batches=3)
    reporters = Reporters(
        lambda host, *_: httpx.ConnectError("dead") if host == "b" else httpx.Response(200)
    )
    async with sending(outbox, reporters):
        await until(
            lambda: outbox.undelivered(REPORTER_A) == 0 and len(reporters.received["b"]) >= 10
        )
    assert set(reporters.received["b"]) == {1}
    assert undelivered_sequences(outbox, REPORTER_B) == [1, 2, 3]


@pytest.mark.parametrize("status", [408, 425, 429, 500, 502, 503, 504])
async def test_run__temporary_error__retried_in_order(outbox_with, status):
    outbox = outbox_with(batches=3)
    reporters = Reporters(lambda _, __, attempt: httpx.Response(status if attempt < 4 else 200))

    async with sending(outbox, reporters):
        await until_delivered(outbox)

    assert reporters.received["a"] == [1] * 4 + [2] * 4 + [3] * 4
    assert outbox.refusals() == []


@pytest.mark.parametrize("status", [400, 409, 413, 422])
async def test_run__rejected__recorded_and_not_sent_again(outbox_with, status):
    outbox = outbox_with(batches=3)
    problem = {"title": "Refused", "status": status, "detail": "this is why", "code": "x"}
    reporters = Reporters(
        lambda host, sequence, _: (
            httpx.Response(status, json=problem)
            if (host, sequence) == ("a", 2)
            else httpx.Response(200)
        )
    )

    async with sending(outbox, reporters):
        await until_delivered(outbox)

    assert reporters.received["a"] == [1, 2, 3]
    assert outbox.refusals() == [
        Refusal(REPORTER_A, sequence=2, status=status, reason="this is why")
    ]


async def test_run__cluster_not_measured_yet__is_no_error_and_logged_once(outbox_with):
    outbox = outbox_with(batches=3)
    problem = {"code": "not-measured-yet", "detail": "measuring begins at 5"}
    reporters = Reporters(
        lambda host, *_: httpx.Response(422, json=problem) if host == "a" else httpx.Response(200)
    )
    with capture_logs() as logs:
        async with sending(outbox, reporters):
            await until_delivered(outbox)

    assert reporters.received["a"] == [1, 2, 3]
    assert outbox.refusals() == []
    assert [(line["log_level"], line["reporter"], line["reason"]) for line in logs] == [
        ("info", REPORTER_A, "measuring begins at 5")
    ]


async def test_run__ahead_of_the_reporters_clock__retried(outbox_with):
    outbox = outbox_with(batches=3)
    problem = {"code": "in-the-future", "detail": "atMs is 5, later than 4 by the clock"}
    reporters = Reporters(
        lambda _, __, attempt: (
            httpx.Response(422, json=problem) if attempt < 3 else httpx.Response(200)
        )
    )

    async with sending(outbox, reporters):
        await until_delivered(outbox)

    assert reporters.received["a"] == [1, 1, 1, 2, 2, 2, 3, 3, 3]
    assert outbox.refusals() == []


@pytest.mark.parametrize("status", [401, 403, 404])
async def test_run__gpu_not_registered_yet__is_sent_when_it_is(outbox_with, status):
    outbox = outbox_with(batches=3)
    reporters = Reporters(lambda _, __, attempt: httpx.Response(status if attempt < 3 else 202))

    async with sending(outbox, reporters):
        await until_delivered(outbox)

    assert outbox.refusals() == []


@pytest.mark.parametrize(
    ("status", "error"),
    [
        pytest.param(404, UnknownGpu(to_hex(gpu_id_of("GPU-new")), 1), id="unknown-gpu"),
        pytest.param(
            403, WrongAgent(to_hex(gpu_id_of("GPU-new")), SIGNER.address, "0x0"), id="wrong-agent"
        ),
    ],
)
async def test_run__gpu_not_registered__others_samples_are_delivered(open_outbox, status, error):
    """Batches 1 and 2 are signed again as 3 and 4, without the unregistered GPU."""
    registered, new = (
        Sample(gpu_id_of(uuid), at_ms=5, busy_bps=0, billable_bps=0, energy_mj=0, xid=0)
        for uuid in ("GPU-a", "GPU-new")
    )
    outbox = open_outbox(REPORTER_A, REPORTER_B)
    for _ in range(2):
        outbox.append(batch_factory(9, registered, new), stored_ms=0)
    accepted: dict[str, list[SampleBatch]] = defaultdict(list)
    problem = {"code": error.code, "value": error.value, "detail": error.message}

    def handle(request: httpx.Request) -> httpx.Response:
        if request.method == "GET":
            gpus = [
                GpuRecord(
                    "GPU-a",
                    SIGNER.address,
                    from_ms=0,
                    until_ms=STILL_IN_SERVICE_MS,
                    sample_interval_ms=60_000,
                )
            ]
            return httpx.Response(200, text=GpuSet(ClusterId(1), gpus).to_manifest())
        batch = parse_batch(request.content).batch
        if new in batch.samples:
            return httpx.Response(status, json=problem)
        accepted[str(request.url.host)].append(batch)
        return httpx.Response(200)

    async with sending_to(outbox, handle):
        await until_delivered(outbox)
    for batches in (accepted["a"], accepted["b"]):
        assert [batch.samples for batch in batches] == [(registered,)] * 2
        assert [batch.sequence for batch in batches] == [3, 4]


async def test_run__one_batch_never_accepted__others_are_delivered(outbox_with):
    outbox = outbox_with(batches=3)
    reporters = Reporters(lambda _, sequence, __: httpx.Response(404 if sequence == 1 else 202))
    async with sending(outbox, reporters):
        await until(
            lambda: (
                undelivered_sequences(outbox, REPORTER_A) == [1]
                and reporters.received["a"].count(1) > 10
            )
        )
    assert reporters.received["a"].count(2) == reporters.received["a"].count(3) == 1


async def test_run__several_never_accepted__only_the_first_delays_the_others(outbox_with):
    """Batch 1 is tried five times before the sender moves on."""
    outbox = outbox_with(batches=3)
    reporters = Reporters(lambda _, sequence, __: httpx.Response(403 if sequence < 3 else 202))
    async with sending(outbox, reporters):
        await until(lambda: undelivered_sequences(outbox, REPORTER_A) == [1, 2])
    assert reporters.received["a"][:7] == [1, 1, 1, 1, 1, 2, 3]


async def test_run__acknowledgement_cannot_be_stored__is_sent_again(outbox_with, monkeypatch):
    outbox = outbox_with(batches=3)
    reporters = Reporters(always_accept)
    acknowledged = outbox.acknowledged

    def full_at_first(reporter: str, sequence: int) -> None:
        if len(reporters.received["a"]) < 3:
            raise OutboxUnavailable("disk is full")
        acknowledged(reporter, sequence)

    monkeypatch.setattr(outbox, "acknowledged", full_at_first)

    async with sending(outbox, reporters):
        await until_delivered(outbox)

    assert reporters.received["a"] == [1, 1, 1, 2, 3]


@pytest.mark.parametrize(
    ("status", "body", "verdict", "reason"),
    [
        pytest.param(200, b"", Verdict.DONE, "", id="stored"),
        pytest.param(202, b"{}", Verdict.DONE, "", id="accepted"),
        pytest.param(204, b"", Verdict.SOON, "", id="unexpected success is retried"),
        pytest.param(302, b"moved", Verdict.SOON, "moved", id="redirect is retried"),
        pytest.param(405, b"[]", Verdict.LATER, "[]", id="wrong method is retried later"),
        pytest.param(
            422, b'{"title": "Incoherent"}', Verdict.REFUSED, "Incoherent", id="invalid batch"
        ),
        pytest.param(
            422,
            b'{"code": "in-the-future"}',
            Verdict.SOON,
            '{"code": "in-the-future"}',
            id="early batch is retried",
        ),
        pytest.param(500, b"\xff", Verdict.SOON, "\ufffd", id="server error with invalid UTF-8"),
    ],
)
def test_read_answer__each_status__has_its_verdict_and_reason(status, body, verdict, reason):
    answer = read_answer(status, body)
    assert answer.verdict == verdict
    assert answer.status == status
    assert answer.reason == reason


async def test_wait_seconds__more_tries__double_up_to_the_limit(outbox_with, monkeypatch):
    """Jitter shortens a wait by up to half. LATER starts ten times as high as SOON."""
    outbox = outbox_with(batches=3)
    monkeypatch.setattr(sender_module, "FIRST_WAIT_SECONDS", 0.2)
    async with httpx.AsyncClient() as client:
        unregistered = unregistered_gpus(outbox, client)
        sender = Sender(outbox, client, (REPORTER_A,), unregistered, retry_max_s=30)
        for verdict, first in ((Verdict.SOON, 0.2), (Verdict.LATER, 2.0)):
            for tries in range(1, 40):
                longest = min(first * 2 ** (tries - 1), 30)
                assert longest / 2 <= sender._wait_seconds(verdict, tries) <= longest


@pytest.mark.parametrize(
    ("body", "spread_ms"),
    [
        pytest.param(b"{}", 0, id="not requested"),
        pytest.param(b'{"spreadMs": 900}', 900, id="as requested"),
        pytest.param(b'{"spreadMs": 999999}', 50_000, id="capped"),
        pytest.param(b"ok", 0, id="not JSON"),
    ],
)
def test_read_answer__receipt__spreads_requests_within_the_limit(body, spread_ms):
    assert read_answer(status=200, body=body).spread_ms == spread_ms


async def test_update__first_reporter_known_later__gets_the_waiting_batches(open_outbox):
    outbox = open_outbox()
    outbox.deliver_to([])
    outbox.append(batch_factory(), stored_ms=0)
    outbox.deliver_to([])  # another empty list must not drop the waiting batch
    reporters = Reporters(always_accept)

    async with sending(outbox, reporters) as sender:
        sender.reporters = ["http://moved"]
        await sender.update()
        outbox.append(batch_factory(), stored_ms=0)
        sender.wake()
        await until(lambda: len(reporters.received["moved"]) == 2)

    assert reporters.received == {"moved": [1, 2]}


def sequence_reused() -> httpx.Response:
    return httpx.Response(409, json={"code": "sequence-reused"})


async def test_run__numbers_of_a_lost_outbox__are_skipped_without_losing_a_batch(outbox_with):
    outbox = outbox_with(batches=3)
    reporters = Reporters(
        lambda _, sequence, __: sequence_reused() if sequence < 1_000 else httpx.Response(202)
    )

    with capture_logs() as logs:
        async with sending(outbox, reporters):
            await until_delivered(outbox)

    first = reporters.received["a"][-3]
    assert first > 10**12
    assert (
        reporters.received["a"][-3:]
        == reporters.received["b"][-3:]
        == [first, first + 1, first + 2]
    )
    assert outbox.refusals() == []
    assert logs[0]["event"] == "batches renumbered"


async def test_run__number_reused_after_renumbering__is_rejected(outbox_with):
    outbox = outbox_with(batches=1)

    async with sending(outbox, Reporters(lambda *_: sequence_reused())):
        await until_delivered(outbox)

    assert [refusal.status for refusal in outbox.refusals()] == [409, 409]
