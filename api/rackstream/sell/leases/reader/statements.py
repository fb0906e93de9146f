"""Asks reporters for a lease's statement until a quorum has signed the same one.

1. Ask all reporters at once, and stop waiting when there is a quorum. An answer counts only if its
   signer is in the oracle's reporter set, so the URLs need not be trusted.
2. Each reporter signs for all the hours that it has data for. If the statements end at different
   hours, ask again for a shorter period, for which a quorum has data.
"""

import asyncio
from collections import defaultdict
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from typing import Final

import httpx

from rackstream.base.http.limited import at_most
from rackstream.domain.errors import (
    Incoherent,
    NoStatement,
    NotAuthorised,
    RackstreamError,
    Unavailable,
    reason_of,
)
from rackstream.domain.leases.gpu_lease import GpuLease
from rackstream.domain.leases.lease_statement import LeaseStatement, parse_signed_statement
from rackstream.domain.redaction import host_of
from rackstream.domain.signing.codec import parse_json
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.signing.signatures import recover
from rackstream.domain.telemetry.reports import quorum
from rackstream.domain.types import Address, Epoch, Signature

TIMEOUT_SECONDS: Final = 20.0
_MAX_ANSWER_BYTES: Final = 8_192


@dataclass(frozen=True, slots=True)
class AgreedStatement:
    """A statement and a quorum's signatures, in the form that `Leases.settle` expects."""

    statement: LeaseStatement
    signatures: bytes


class _StatementPoll:
    def __init__(self, reporters: Collection[Address]) -> None:
        self.reporters = reporters
        self.needed = quorum(len(reporters))
        self.signed: defaultdict[LeaseStatement, dict[Address, Signature]] = defaultdict(dict)
        self.outcomes: list[str] = []

    def agreed(self) -> AgreedStatement | None:
        for statement, by_signer in self.signed.items():
            if len(by_signer) >= self.needed:
                return AgreedStatement(statement, b"".join(list(by_signer.values())[: self.needed]))
        return None

    def shorter_ends(self) -> list[Epoch]:
        """List the earlier end hours on which a quorum could still agree, latest first."""
        reached = {
            signer: statement.until_epoch
            for statement, signers in self.signed.items()
            for signer in signers
        }
        ends = sorted(reached.values(), reverse=True)
        return [end for end in dict.fromkeys(ends[self.needed - 1 :]) if end < ends[0]]


class StatementCollector:
    """Collects lease statements from the reporters at `urls`, signed in the EIP-712 `domain`."""

    def __init__(self, http: httpx.AsyncClient, urls: Sequence[str], domain: Eip712Domain) -> None:
        self._http = http
        self._urls = urls
        self._domain = domain

    async def collect(
        self, lease: GpuLease, until_epoch: Epoch, reporters: Collection[Address]
    ) -> AgreedStatement:
        """Get a quorum to sign a statement of the GPU time that a lease did not receive. The
        statement covers the unsettled hours up to `until_epoch`, or fewer if the reporters lag.

        `reporters` is the oracle's current set. Raises NoStatement with each reporter's answer.
        """
        poll = await self._poll(lease, until_epoch, reporters)
        if agreed := poll.agreed():
            return agreed
        for end in poll.shorter_ends():
            if agreed := (await self._poll(lease, end, reporters)).agreed():
                return agreed
        raise NoStatement(lease.lease_id, poll.needed, sorted(poll.outcomes))

    async def _poll(
        self, lease: GpuLease, until_epoch: Epoch, reporters: Collection[Address]
    ) -> _StatementPoll:
        poll = _StatementPoll(reporters)

        async def ask(url: str) -> None:
            try:
                answer = await self._get(f"{url}/v1/leases/{lease.lease_id}/statement", until_epoch)
                outcome = self._count(poll, lease, answer)
            except (RackstreamError, httpx.HTTPError, httpx.InvalidURL, TimeoutError) as error:
                outcome = reason_of(error)
            poll.outcomes.append(f"{host_of(url) or url}: {outcome}")

        async with asyncio.TaskGroup() as group:
            pending = {group.create_task(ask(url.rstrip("/"))) for url in self._urls}
            while pending and poll.agreed() is None:
                _, pending = await asyncio.wait(pending, return_when=asyncio.FIRST_COMPLETED)
            for request in pending:
                request.cancel()
        return poll

    def _count(self, poll: _StatementPoll, lease: GpuLease, answer: object) -> str:
        """Add an answer to the poll, and return a description of it."""
        statement, signature = parse_signed_statement(answer)
        signer = recover(statement.message(self._domain).digest, signature)
        if signer not in poll.reporters:
            raise NotAuthorised(
                f"the lease statement was signed by {signer}, which is not a reporter", value=signer
            )
        lease_id, from_epoch, until_epoch, missing = statement
        if (lease_id, from_epoch) != (lease.lease_id, lease.settled_until_epoch):
            raise Incoherent(
                f"the reporter sent a statement for the wrong lease or period (lease {lease_id},"
                f" from epoch {from_epoch})"
            )
        poll.signed[statement][signer] = signature
        return f"{missing:,} GPU-seconds missing in {until_epoch - from_epoch} h"

    async def _get(self, url: str, until_epoch: Epoch) -> object:
        async with asyncio.timeout(TIMEOUT_SECONDS):
            response = await self._http.get(
                url,
                params={"until": until_epoch},
                timeout=None,
                extensions=at_most(_MAX_ANSWER_BYTES),
            )
        body = response.content
        if response.is_success:
            return parse_json(body, "answer")
        problem = parse_json(body, "answer") if body.startswith(b"{") else None
        detail = f" {problem.get('detail')!r:.200}" if isinstance(problem, Mapping) else ""
        raise Unavailable(f"HTTP {response.status_code}{detail}")
