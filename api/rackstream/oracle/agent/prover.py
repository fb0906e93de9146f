"""Proves to all reporters, once an hour, that the GPUs exist.

1. Ask the reporters for their challenges. More than a third must answer.
2. Derive a nonce from the challenges. Each GPU's chip signs the nonce in an attestation report.
3. Verify the reports, and sign them as proofs. Save and send these until each reporter answers.
4. Retry a GPU after 1, 2, 4… minutes, until over a third of the reporters accept its report.

The prover also catches up on the previous two hours. Sampling continues even if proving fails.
"""

import asyncio
import time
from collections import Counter
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Final, NamedTuple

import httpx
import structlog

from rackstream.base.clock import Clock
from rackstream.base.files.atomic import write_atomically
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.attestation.proofs import (
    LATE_EPOCHS,
    MAX_REPORTS,
    GpuReport,
    Proof,
    challenges_needed,
)
from rackstream.domain.attestation.verifier import Evidence, ReportRefused, certified_chip, roots_of
from rackstream.domain.errors import InvalidInput, SourceUnavailable, Unavailable, reason_of
from rackstream.domain.signing.codec import gpu_id_of, parse_hex, parse_uint, to_hex
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.telemetry.epochs import EPOCH_MS, epoch_at_ms
from rackstream.domain.types import SIGNATURE_BYTES, ClusterId, Epoch, Signature
from rackstream.oracle.agent.collector import Collector
from rackstream.oracle.agent.sender import Verdict, read_answer

_log = structlog.get_logger(__name__)

RETRY_SECONDS: Final = 60.0
ALERT_SECONDS: Final = 900.0

_POLL_SECONDS: Final = 1.0
_CHALLENGE_SECONDS: Final = 5.0
_HOLD_SECONDS: Final = 10.0
_LONGEST_PAUSE_SECONDS: Final = 30.0
_BAD_ANSWER: Final = (httpx.HTTPError, InvalidInput, ValueError, LookupError, TypeError)


class _Challenge(NamedTuple):
    signature: Signature
    is_needed: bool
    spread_ms: int


@dataclass(slots=True)
class _Hour:
    """The progress of one hour's proofs. `confirmed` maps each GPU to the reporters that accepted
    its attestation report. `was_tried` tells `before_sending` that it can stop waiting."""

    confirmed: dict[str, set[str]] = field(default_factory=dict)
    answered: set[str] = field(default_factory=set)
    was_tried: asyncio.Event = field(default_factory=asyncio.Event)
    is_needed: bool = True
    requests: int = 0
    collections: int = 0
    next_at: float = 0.0
    first_at: float | None = None
    problem: str = ""
    deliveries: list[asyncio.Task[None]] = field(default_factory=list)


@dataclass(kw_only=True, eq=False, repr=False)
class Prover:
    """Collects the chips' attestation reports every hour, and sends them to the reporters as
    proofs. `names` returns the sampled GPUs' names. Recent proofs are stored in `folder`."""

    names: Callable[[], Collection[str]]
    collector: Collector
    client: httpx.AsyncClient
    reporters: Sequence[str]
    clock: Clock
    signer: Signer
    domain: Eip712Domain
    cluster_id: ClusterId
    folder: Path
    retry_seconds: float = RETRY_SECONDS

    def __post_init__(self) -> None:
        self._hours: dict[Epoch, _Hour] = {}
        self._wake = asyncio.Event()

    @property
    def _enough(self) -> int:
        return challenges_needed(len(self.reporters))

    @property
    def alerts(self) -> list[str]:
        """One message for each GPU that is still unproven 15 minutes after the hour's first try."""
        hour = self._hours[max(self._hours)] if self._hours else _Hour()
        if hour.first_at is None or time.monotonic() - hour.first_at < ALERT_SECONDS:
            return []
        return [f"GPU {name} is unproven: {hour.problem}" for name in self._unproven(hour).values()]

    async def run(self) -> None:
        try:
            while True:
                self._wake.clear()
                # The sampler logs a failure of the clock.
                with suppress(Unavailable):
                    await self.step()
                with suppress(TimeoutError):
                    async with asyncio.timeout(_POLL_SECONDS):
                        await self._wake.wait()
        finally:
            tasks = [task for hour in self._hours.values() for task in hour.deliveries]
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def step(self) -> None:
        """Make the proof attempts that are due. Raises Unavailable if the clock cannot be read."""
        now = epoch_at_ms(self.clock.now_ms())
        for epoch in [epoch for epoch in self._hours if epoch < now - LATE_EPOCHS]:
            for task in self._hours.pop(epoch).deliveries:
                task.cancel()
        for epoch in map(Epoch, range(now - LATE_EPOCHS, now + 1)):
            hour = self._hour(epoch)
            if time.monotonic() >= hour.next_at and (wanted := self._unproven(hour)):
                await self._attempt(epoch, hour, wanted)

    async def before_sending(self) -> None:
        """Wait up to ten seconds for an attempt to send the previous hour's proofs.

        Call this before sending samples. A batch of samples may declare the previous hour complete.
        Reporters then close that hour at once, so its proofs should arrive first.
        """
        with suppress(Unavailable):
            hour = self._hour(Epoch(epoch_at_ms(self.clock.now_ms()) - 1))
            if not hour.was_tried.is_set() and self._unproven(hour):
                if not hour.collections:
                    hour.next_at = 0.0
                self._wake.set()
                with suppress(TimeoutError):
                    async with asyncio.timeout(_HOLD_SECONDS):
                        await hour.was_tried.wait()
                hour.was_tried.set()

    def _hour(self, epoch: Epoch) -> _Hour:
        """Return an hour's state. The first call also resends its proofs from before a restart."""
        if epoch not in self._hours:
            hour = self._hours[epoch] = _Hour()
            with suppress(OSError):
                for path in sorted(self.folder.glob("[0-9]*-*")):
                    stored = path.name.partition("-")[0]
                    if stored == str(epoch) and path.suffix == ".json":
                        self._send(hour, path.read_bytes())
                        hour.collections = 1
                        hour.next_at = time.monotonic() + self.retry_seconds
                    elif stored.isdecimal() and int(stored) < epoch - LATE_EPOCHS:
                        path.unlink()
        return self._hours[epoch]

    def _unproven(self, hour: _Hour) -> dict[str, str]:
        """Map the chip id (PDI) of each GPU that still needs a proof to the GPU's name."""
        return {
            pdi: name
            for name in (self.names() if hour.is_needed else ())
            if (pdi := split_name(name).pdi)
            and len(hour.confirmed.get(to_hex(gpu_id_of(name)), ())) < self._enough
        }

    async def _attempt(self, epoch: Epoch, hour: _Hour, wanted: Mapping[str, str]) -> None:
        answers = await asyncio.gather(*(self._challenge(url, epoch) for url in self.reporters))
        found = [answer for answer in answers if isinstance(answer, _Challenge)]
        needs = Counter(answer.is_needed for answer in found)
        if needs[False] >= self._enough > needs[True]:
            hour.is_needed = False
            hour.was_tried.set()
            return
        hour.first_at = hour.first_at or time.monotonic()
        if len(found) < self._enough or not needs[True]:
            hour.requests += 1
            hour.next_at = time.monotonic() + _pause_seconds(hour.requests)
            failure = next((answer for answer in answers if isinstance(answer, str)), "")
            hour.problem = (
                f"reporters sent {len(found)} of {self._enough} challenges needed for a proof:"
                f" {failure}"
            )
            if hour.requests > 2 and hour.requests & (hour.requests - 1) == 0:
                _log.warning("no challenges", epoch=epoch, reason=hour.problem)
            return
        spread_ms = sorted(answer.spread_ms for answer in found)[(len(found) - 1) // 2]
        own_ms = int(self.signer.address, 16) % (min(spread_ms, EPOCH_MS // 2) + 1)
        if (early_ms := epoch * EPOCH_MS + own_ms - self.clock.now_ms()) > 0:
            hour.first_at = None
            hour.next_at = time.monotonic() + early_ms / 1_000
            return
        challenges = [answer.signature for answer in found]
        proof = Proof(self.cluster_id, self.signer.address, epoch, challenges)
        try:
            evidence = await self.collector(proof.nonce(self.domain), wanted)
            reports, refusal = await asyncio.to_thread(self._identified, evidence, wanted)
        except SourceUnavailable as error:
            reports = []
            refusal = error.message
        hour.next_at = time.monotonic() + self.retry_seconds * 2**hour.collections
        hour.collections += 1
        if missing := set(wanted.values()) - {report.gpu for report in reports}:
            hour.problem = refusal
            _log.error("GPUs unproven", epoch=epoch, gpus=sorted(missing), reason=refusal)
        if not reports:
            hour.was_tried.set()
        for at in range(0, len(reports), MAX_REPORTS):
            part = replace(proof, reports=reports[at : at + MAX_REPORTS])
            body = part.signed_by(self.signer, self.domain).to_json()
            name = f"{epoch}-{part.digest(self.domain).hex()}.json"
            await asyncio.to_thread(self._store, name, body)
            self._send(hour, body)

    def _identified(
        self, evidence: Sequence[Evidence], wanted: Mapping[str, str]
    ) -> tuple[list[GpuReport], str]:
        """Return the reports of the `wanted` GPUs, and the likely reason for any missing report."""
        reports = {}
        refusal = "no chip with its PDI (hardware id) answered"
        for answer in evidence:
            try:
                chip = certified_chip(answer.certificates, roots_of(self.domain.chain_id))
            except ReportRefused as error:
                refusal = f"an attestation report is refused: {error.message}"
            else:
                if chip.pdi in wanted:
                    reports[chip.pdi] = GpuReport(wanted[chip.pdi], answer)
        return list(reports.values()), refusal

    async def _challenge(self, reporter: str, epoch: Epoch) -> _Challenge | str:
        """Fetch a reporter's challenge. Returns an error message if that fails."""
        try:
            response = await self.client.get(
                f"{reporter}/v1/challenges/{epoch}",
                params={"clusterId": self.cluster_id},
                timeout=_CHALLENGE_SECONDS,
            )
            if not response.is_success:
                return read_answer(response.status_code, response.content).reason
            answer = response.json()
            return _Challenge(
                Signature(parse_hex(answer["signature"], "signature", SIGNATURE_BYTES)),
                answer["isNeeded"] is not False,
                parse_uint(answer["spreadMs"], "spreadMs"),
            )
        except _BAD_ANSWER as error:
            return reason_of(error)

    def _store(self, name: str, body: bytes) -> None:
        """Save a proof for resending after a restart. A failed write is only logged."""
        try:
            self.folder.mkdir(exist_ok=True)
            write_atomically(self.folder / name, body)
        except OSError as error:
            _log.warning("proof not stored", error=error.strerror)

    def _send(self, hour: _Hour, body: bytes) -> None:
        hour.deliveries += (
            asyncio.create_task(self._deliver(hour, reporter, body)) for reporter in self.reporters
        )

    async def _deliver(self, hour: _Hour, reporter: str, body: bytes) -> None:
        tries = 0
        while not await self._post(hour, reporter, body):
            tries += 1
            await asyncio.sleep(_pause_seconds(tries))
        hour.answered.add(reporter)
        if len(hour.answered) >= self._enough:
            hour.was_tried.set()

    async def _post(self, hour: _Hour, reporter: str, body: bytes) -> bool:
        """Send a proof once. Returns False if it must be sent again."""
        try:
            response = await self.client.post(
                f"{reporter}/v1/proofs", content=body, headers={"Content-Type": "application/json"}
            )
            answer = read_answer(response.status_code, response.content)
            refusals = {answer.reason} if answer.reason else set()
            for report in response.json()["reports"] if answer.verdict is Verdict.DONE else ():
                if report["refusal"] is None:
                    hour.confirmed.setdefault(report["gpuId"], set()).add(reporter)
                else:
                    refusals.add(str(report["refusal"]))
        except _BAD_ANSWER as error:
            hour.problem = reason_of(error)
            return False
        if refusals:
            hour.problem = "; ".join(sorted(refusals))
        if answer.verdict is Verdict.SOON:
            return False
        if refusals:
            _log.error("proof refused", reporter=reporter, reason=hour.problem)
        return True


def _pause_seconds(tries: int) -> float:
    return min(0.25 * 2.0 ** min(tries, 10), _LONGEST_PAUSE_SECONDS)
