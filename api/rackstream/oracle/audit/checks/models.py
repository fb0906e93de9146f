"""Checks the models on sale at gateways against the statements that the models' owners signed.

1. The statement names the model and its registered weights, and the registered owner signed it.
2. Each cluster's price quote names that owner.
3. The statement names the weights that the cluster's model server reports.

Step 3 trusts the model server's own report, which the gateway forwards. So the step detects wrong
weights that were deployed by mistake. It cannot detect an operator who lies.
"""

from collections.abc import AsyncIterator, Sequence
from dataclasses import dataclass
from urllib.parse import quote

from rackstream.chain.contracts import ModelRegistry
from rackstream.chain.platform import Platform
from rackstream.chain.views import Block
from rackstream.domain.errors import (
    BadSignature,
    ContractReverted,
    Incoherent,
    InvalidInput,
    Malformed,
    NotFound,
)
from rackstream.domain.payments.model_statement import (
    ModelStatement,
    SignedModelStatement,
    model_domain,
)
from rackstream.domain.payments.prices import Quote, SignedQuote
from rackstream.domain.payments.reported_weights import ReportedWeights
from rackstream.domain.redaction import host_of
from rackstream.domain.signing.codec import parse_object
from rackstream.domain.types import ClusterId
from rackstream.oracle.audit.checks.finding import AuditFinding, Line, Place, Section, Unit
from rackstream.oracle.audit.checks.receipt_source import ReceiptSource


@dataclass(frozen=True, slots=True)
class _ListedServer:
    quote: Quote
    weights: ReportedWeights | None


class ModelCheck:
    """Checks that the models sold on these clusters match their owners' signed statements."""

    def __init__(
        self, platform: Platform, clusters: Sequence[ClusterId], to: Block, source: ReceiptSource
    ) -> None:
        self._platform = platform
        self._clusters = frozenset(clusters)
        self._block = to.number
        self._source = source

    async def findings(self) -> AsyncIterator[AuditFinding]:
        for url in self._source.urls:
            try:
                models = _stated_models(await self._source.download(f"{url}/v1/models"))
            except (NotFound, InvalidInput) as error:
                yield self._unchecked(host_of(url), error.message, "try again, or check --gateway")
                continue
            for name, servers in models:
                if chosen := [host for host in servers if host.quote.cluster_id in self._clusters]:
                    async for finding in self._model(url, name, chosen):
                        yield finding

    async def _model(
        self, url: str, name: str, servers: Sequence[_ListedServer]
    ) -> AsyncIterator[AuditFinding]:
        subject = f"{name!r} at {host_of(url)}"
        try:
            statement = await self._verified(f"{url}/v1/models/{quote(name, safe='')}/statement")
        except NotFound as error:
            yield self._unchecked(subject, error.message, "try again")
            return
        except (InvalidInput, BadSignature) as error:
            yield self._compared(subject, ("statement", "valid", error.message))
            return
        owners = sorted({str(server.quote.model_owner) for server in servers})
        yield self._compared(
            subject,
            ("model", repr(statement.name), repr(name)),
            ("owner", statement.owner, ", ".join(owners)),
        )
        for server in servers:
            where = f"weights of {subject}, cluster {server.quote.cluster_id}"
            yield self._weights(where, statement, server.weights)

    async def _verified(self, url: str) -> ModelStatement:
        signed = SignedModelStatement.from_json(await self._source.download(url))
        statement = signed.statement
        registry = self._platform.get(ModelRegistry)
        try:
            entry = await registry.owner_and_weights(statement.model_id, block=self._block)
        except ContractReverted:
            raise Incoherent(
                f"the model's stated owner {statement.owner} has not registered {statement.name!r}"
            ) from None
        signed.verify(model_domain(self._platform.chain_id, registry.address), *entry)
        return statement

    def _weights(
        self, subject: str, statement: ModelStatement, reported: ReportedWeights | None
    ) -> AuditFinding:
        if reported is None:
            return self._unchecked(
                subject,
                "the model server does not report which weights it has loaded",
                "ask the operator; only Ollama and TGI report them",
            )
        stated = reported.stated_in(statement)
        if not stated:
            return self._unchecked(
                subject,
                f"the statement names no {reported.words}",
                "ask the model's owner for a statement that does",
            )
        expected = [reported.digest] if reported.digest in stated else stated
        # Quote these texts, because they are untrusted and are printed to a terminal.
        return self._compared(
            subject, (reported.words, " or ".join(map(repr, expected)), repr(reported.digest))
        )

    def _compared(self, subject: str, *values: tuple[str, str, str]) -> AuditFinding:
        lines = [Line(*row, Unit.TEXT) for row in values]
        return AuditFinding(Section.MODELS, subject, Place(self._block), lines)

    def _unchecked(self, subject: str, reason: str, remedy: str) -> AuditFinding:
        return AuditFinding(
            Section.MODELS, subject, Place(self._block), reason=reason, remedy=remedy
        )


def _stated_models(answer: object) -> list[tuple[str, list[_ListedServer]]]:
    """Parse `/v1/models`, and return the models that have a statement. Raises InvalidInput."""
    match answer:
        case {"data": list(models)}:
            found = []
            for model in models:
                match model:
                    case {"id": str(name), "statement": str(), "clusters": list(servers)}:
                        found.append((name, [_server(server) for server in servers]))
            return found
    raise Malformed("models", answer, "a gateway's list of models")


def _server(entry: object) -> _ListedServer:
    entry = parse_object(entry, "clusters")
    weights = entry.get("reportedWeights")
    return _ListedServer(
        SignedQuote.from_json(entry.get("quote")).quote,
        None if weights is None else ReportedWeights.from_json(weights),
    )
