"""Serves one paid request, from reserving its cost to issuing its receipt.

1. Enough money is reserved to pay the most expensive server that might get the request.
2. The servers are tried in the router's order until one begins a successful answer (`candidates`).
   Until then nothing is charged. If all servers are full, the request waits for a slot (`slots`).
3. For a non-streamed answer, the tokens are counted, the payment is settled if it needs that, and
   the charge is recorded. Only then is the answer sent.
4. A stream is charged while it is sent (`streamed_answer`).
"""

import asyncio
import hashlib
from collections.abc import Awaitable, Callable, Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace
from functools import partial
from typing import Final, NamedTuple

import structlog

from rackstream.base.clock import Clock
from rackstream.domain.errors import Malformed, RackstreamError, UpstreamFault, UpstreamUnavailable
from rackstream.domain.payments.prices import Price
from rackstream.domain.payments.receipts import Receipt
from rackstream.domain.types import Address, ClusterId, Digest
from rackstream.sell.fleet.model_servers import (
    Kind,
    Software,
    completion_probe,
    probe,
)
from rackstream.sell.gateway.billing.cost import Cost
from rackstream.sell.gateway.billing.journal import Journal
from rackstream.sell.gateway.billing.request_payment import RequestPayment
from rackstream.sell.gateway.errors import UnknownModel, Unsupported
from rackstream.sell.gateway.inference import ollama
from rackstream.sell.gateway.inference.answer_length import AnswerLength
from rackstream.sell.gateway.inference.answers import (
    CONTEXT_EXCEEDED,
    Usage,
    parse_answer,
    require_dimensions,
)
from rackstream.sell.gateway.inference.candidates import Candidates
from rackstream.sell.gateway.inference.connection import WhileConnected
from rackstream.sell.gateway.inference.fleet import Choice, Fleet, ServedModel
from rackstream.sell.gateway.inference.image_check import ImageCheck, blames_image
from rackstream.sell.gateway.inference.input_count import (
    estimated_input,
    sized_for,
    with_counted_input,
)
from rackstream.sell.gateway.inference.max_price import within
from rackstream.sell.gateway.inference.metering import Meter
from rackstream.sell.gateway.inference.model_info import ModelInfo
from rackstream.sell.gateway.inference.prompt_privacy import CacheSalts, OwnPrompts
from rackstream.sell.gateway.inference.request import WITHOUT_OUTPUT, Endpoint, InferenceRequest
from rackstream.sell.gateway.inference.request_fields import CACHE_SALT, unread_by
from rackstream.sell.gateway.inference.router import Checksums, Router, checksums_of
from rackstream.sell.gateway.inference.slots import Slots, usable
from rackstream.sell.gateway.inference.streamed_answer import StreamedAnswer, charged
from rackstream.sell.gateway.inference.upstream import (
    AnswerTooLarge,
    Upstream,
    UpstreamAnswered,
    UpstreamRefused,
    UpstreamResponse,
    Upstreams,
)
from rackstream.sell.gateway.inference.usual_usage import FIRST_ANSWER_TOKENS, UsualUsage
from rackstream.sell.gateway.metrics import Metrics
from rackstream.sell.gateway.ticks import Ticks

_log = structlog.get_logger(__name__)

_KINDS: Final = {
    Endpoint.CHAT: Kind.CHAT,
    Endpoint.COMPLETIONS: Kind.CHAT,
    Endpoint.EMBEDDINGS: Kind.EMBEDDING,
    Endpoint.RERANK: Kind.RERANK,
}
_KIND_NAMES: Final = {
    Kind.CHAT: "a chat model",
    Kind.EMBEDDING: "an embedding model",
    Kind.RERANK: "a reranking model",
}

_IMAGE_LINK: Final = "![]("


class WholeAnswer(NamedTuple):
    """A non-streamed answer. `is_overclaimed` means that the server reported more tokens than the
    receipt charges."""

    body: bytes
    content_type: str
    receipt: Receipt
    is_overclaimed: bool = False


class _Cache(NamedTuple):
    """How a request uses a server's prompt cache. If payers share it, `own_tokens` are the tokens
    that count as cached."""

    salt: str | None
    prompt: Checksums | None = None
    own_tokens: int | None = None

    def without_salt(self) -> _Cache:
        """All payers then share the server's cache, so its count of cached tokens is ignored."""
        return self._replace(salt=None, own_tokens=self.own_tokens or 0)


@dataclass(kw_only=True, eq=False, repr=False)
class PaidInference:
    fleet: Fleet
    upstreams: Upstreams
    slots: Slots
    router: Router
    salts: CacheSalts
    journal: Journal
    clock: Clock
    gateway: Address
    metrics: Metrics
    model_info: ModelInfo
    image_check: ImageCheck
    default_max_tokens: int | None
    usual: UsualUsage = field(default_factory=UsualUsage)
    own_prompts: OwnPrompts = field(default_factory=OwnPrompts)
    ticks: Ticks = field(default_factory=Ticks)

    def reads_images(self, model: str) -> bool:
        """Whether any of the model's servers takes images. Raises UnknownModel."""
        if model not in self.fleet.models:
            raise UnknownModel(model, sorted(self.fleet.models))
        return any(map(self.model_info.reads_images, self.fleet.models[model]))

    def choices(self, request: InferenceRequest, regions: Sequence[str]) -> list[Choice]:
        """List the servers that can take the request, best first. Raises as `Fleet.choices`
        does, or InvalidInput if the request does not suit the model."""
        usage = request.expected_usage(FIRST_ANSWER_TOKENS)
        choices = self.fleet.choices(request.model, usage, self.clock.now(), regions)
        info = self.model_info
        if info.kind(choices[0].served) is Kind.RERANK:
            # llama.cpp would answer a request for embeddings with meaningless numbers.
            self._require_kind(request, choices)
        has_link = _IMAGE_LINK in "".join(request.prompt.texts + request.prompt.context)
        if has_link and any(info.fetches_links(choice.served) for choice in choices):
            advice = (
                "image links are not allowed, because this model's server would download them:"
                " send the image inline"
            )
            raise Unsupported("content", _IMAGE_LINK, advice)
        if request.has_images:
            choices = [choice for choice in choices if info.reads_images(choice.served)]
            if not choices:
                raise UpstreamUnavailable(
                    f"no server for {request.model!r} takes images now; try again later"
                )
        if request.max_price is not None:
            choices = within(request.max_price, choices, self.fleet.models[request.model])
        return choices

    def costs(self, request: InferenceRequest, choices: list[Choice]) -> dict[ClusterId, Cost]:
        """Compute the request's cost at each cluster, best cluster first."""
        found = dict[ClusterId, Cost]()
        # A cluster's servers differ in cost only by their context.
        context_of = self.model_info.context_tokens
        distinct = {
            (choice.served.cluster_id, context_of(choice.served)): choice for choice in choices
        }
        for choice in distinct.values():
            length = self._length(request, choice.served)
            cost = length.cost(request, choice.price, choice.lowest_price)
            known = found.get(choice.served.cluster_id, cost)
            found[choice.served.cluster_id] = cost.or_higher(known)
        return found

    def _length(self, request: InferenceRequest, served: ServedModel) -> AnswerLength:
        context_tokens = self.model_info.context_tokens(served)
        return AnswerLength.of(request, self.default_max_tokens, context_tokens)

    async def prepared(self, request: InferenceRequest, choices: list[Choice]) -> InferenceRequest:
        """Add the facts that depend on a request's servers: its size, and the fields that they
        ignore. Raises UpstreamAnswered if a chat is too long for every server."""
        info = self.model_info
        report = info.report(choices[0].served)
        if report and (ignored := unread_by(request.fields, report.software)):
            request = replace(request, ignored_fields=[*request.ignored_fields, *ignored])
        return await with_counted_input(info, request, choices)

    async def estimate_input(self, request: InferenceRequest, regions: Sequence[str]) -> int:
        """The request's input tokens: the server's count, or else an estimate. Raises the errors of
        `choices`.
        """
        served = self.choices(request, regions)[0].served
        return await estimated_input(self.model_info, request, served)

    async def serve(
        self,
        request: InferenceRequest,
        choices: list[Choice],
        payment: RequestPayment,
        disconnected: Callable[[], Awaitable[None]],
    ) -> WholeAnswer | StreamedAnswer:
        """Serve the request at the first server that answers. The request's cost must already be
        reserved in `payment`. `disconnected` returns when the client has closed the connection.

        Raises:
            PaymentRefused: The payment could not be settled.
            UpstreamAnswered: The server rejected the request as invalid.
            UpstreamUnavailable: No server could answer.
            ClientDisconnected: Nobody waits for the answer, so the work was stopped.
            StoreUnavailable: The charge could not be recorded; nothing was sent.
        """
        begun: WholeAnswer | StreamedAnswer | None = None
        try:
            self.journal.require_working()
            with WhileConnected(disconnected()) as is_too_late:
                begun = await self._begin(request, choices, payment, is_too_late)
            if isinstance(begun, StreamedAnswer):
                return begun
            # From here on, a client is charged even if it disconnects.
            await payment.record(begun.receipt, is_open=False)
        except BaseException:
            if isinstance(begun, StreamedAnswer):
                await begun.close()
            payment.release()
            raise
        payment.release()
        self.metrics.served(begun.receipt, is_overclaimed=begun.is_overclaimed)
        return begun

    async def _begin(
        self,
        request: InferenceRequest,
        choices: list[Choice],
        payment: RequestPayment,
        is_too_late: Callable[[], bool],
    ) -> WholeAnswer | StreamedAnswer:
        """Try one server after another, until one begins a successful answer."""
        salt = self.salts.of(payment.payer, request.client_salt)
        checksums = checksums_of(request, salt) if len(choices) > 1 else None
        choices = self._for_payer(payment.payer, request, choices, checksums)
        payable = [
            choice for choice in choices if payment.cluster_id in (None, choice.served.cluster_id)
        ]
        candidates = Candidates(self.model_info, request, payable)
        while candidates.has_more():
            server = await self._take_slot(request, candidates, payment.payer, checksums)
            choice = candidates.take(server)
            served = choice.served
            model = served.upstream_model
            server.streams += request.is_stream
            begun = None
            try:
                sized = await sized_for(self.model_info, request, choice, asked=choices[0])
                begun = await self._begin_at(
                    sized, choice, payment, salt=salt, is_movable=candidates.is_movable
                )
                if isinstance(begun, WholeAnswer):
                    server.clear(model)
                    server.finished()
                return begun
            except asyncio.CancelledError:
                if is_too_late():
                    # The server may hang, so others are tried first.
                    server.failed(asyncio.get_running_loop().time())
                    server.suspect(model)
                raise
            except UpstreamAnswered as error:
                server.suspect(model)
                candidates.rejected(served, error)
            except UpstreamFault as error:
                server.suspect(model)
                self._judge(served, error)
                raise
            except UpstreamRefused as error:
                # `Upstreams.post` has recorded the refusal, which may be no failure.
                server.suspect(model)
                if error.is_not_found:
                    self._require_kind(request, choices)
                candidates.failed(served, is_busy=error.is_busy)
                self._report_failure(served, error)
            except UpstreamUnavailable as error:
                server.suspect(model)
                candidates.failed(served)
                self._judge(served, error)
            finally:
                if not isinstance(begun, StreamedAnswer):
                    server.streams -= request.is_stream
                    self.slots.release(server)
        if candidates.busy:
            self.slots.reject_if_configured(candidates.busy)
        # The log has the servers and the reasons.
        raise UpstreamUnavailable(f"no server for {request.model!r} could answer; try again later")

    async def _take_slot(
        self,
        request: InferenceRequest,
        candidates: Candidates,
        payer: Address,
        prompt: Checksums | None,
    ) -> Upstream:
        """Take a slot of the router's choice. If no server has a free one, wait for any of them."""
        untried = candidates.untried
        servers = list(untried)
        choices = [untried[server] for server in usable(servers, is_stream=request.is_stream)]
        chosen = self.router.choose(choices, prompt)
        acceptable = [chosen] if chosen else servers
        server = await self.slots.take(acceptable, payer, is_stream=request.is_stream)
        self.router.remember(server, prompt)
        return server

    def _judge(self, served: ServedModel, error: BaseException | None) -> None:
        """Record how an answer ended. `error` is None if the server finished it. An error that the
        request caused counts neither for the server nor against it."""
        if error is None:
            served.upstream.finished()
        elif isinstance(error, AnswerTooLarge):
            return
        elif isinstance(error, UpstreamUnavailable | UpstreamFault):
            served.upstream.failed(asyncio.get_running_loop().time())
            self._report_failure(served, error)

    def _report_failure(self, served: ServedModel, error: RackstreamError) -> None:
        self.metrics.failed_over.labels(str(served.cluster_id)).inc()
        _log.warning("upstream failed", upstream=served.upstream.host, reason=error.message)

    def _for_payer(
        self,
        payer: Address,
        request: InferenceRequest,
        choices: list[Choice],
        prompt: Checksums | None,
    ) -> list[Choice]:
        """Estimate the costs again, now that the payer is known. One cluster has only one price."""
        if len({choice.served.cluster_id for choice in choices}) == 1:
            return choices
        server = next(self.router.earlier_servers(prompt), None)
        served = self.fleet.by_server.get(server) if server else None
        return self.usual.repriced(payer, request, choices, served.cluster_id if served else None)

    def _require_kind(self, request: InferenceRequest, choices: list[Choice]) -> None:
        """Raise Malformed if the model is known to be of the wrong kind for the request.

        This explains a 404. It is not always checked, because some models serve several kinds.
        """
        kinds = {kind for choice in choices if (kind := self.model_info.kind(choice.served))}
        wanted = _KINDS[request.endpoint]
        if kinds and kinds.isdisjoint((wanted, Kind.OTHER)):
            expected = f"{_KIND_NAMES[wanted]}; this is {_KIND_NAMES[min(kinds)]}"
            raise Malformed("model", request.model, expected)

    async def _begin_at(
        self,
        request: InferenceRequest,
        choice: Choice,
        payment: RequestPayment,
        *,
        salt: str,
        is_movable: Callable[[], bool],
    ) -> WholeAnswer | StreamedAnswer:
        """Send the request to one server. Return its whole answer, or the stream it has begun."""
        served = choice.served
        if self.model_info.runs(served, Software.OLLAMA):
            async with served.upstream.interruptible(is_movable):
                await self.model_info.require_fitting(served, request)
        length = self._length(request, served)
        price = choice.price
        if length.cost(request, price, price).least_usd6 > payment.held_usd6:
            # The price has risen since the offer that this x402 payment accepted.
            price = choice.lowest_price
        tokens = length.output_tokens(request, price, payment.held_usd6)
        max_usage = request.max_usage(tokens)
        work = served.quote.work
        await payment.prepare(work)
        limit = length.max_tokens(request, tokens, self._enforced_context(served))
        cache = self._cache(request, served, salt)
        async with served.upstream.interruptible(is_movable):
            answer, body, cache = await self._post_until_accepted(request, served, limit, cache)
        try:
            meter = Meter(
                request.prompt,
                max_usage,
                served.count,
                request.counted_input,
                may_have_no_text=request.may_have_no_text,
                has_tools=bool(request.fields.get("tools")),
                template_tokens=served.added_tokens(len(request.attachments.images)),
                cached_tokens=cache.own_tokens,
            )
            record = partial(self._record_usage, payment.payer, request, served, cache)
            receipt = self._uncharged_receipt(request, served, payment, price=price)
            answer_format = request.answer_format(receipt.id, receipt.served_at)
            if request.is_stream:
                await payment.begin(work)
                self.ticks.streams += 1
                return StreamedAnswer(
                    answer=answer,
                    meter=meter,
                    payment=payment,
                    receipt=receipt,
                    answer_format=answer_format,
                    metrics=self.metrics,
                    clock=self.clock,
                    ticks=self.ticks,
                    cached_price=served.quote.cached_input,
                    count_input=partial(self.model_info.count_paid_input, served, request),
                    judge=partial(self._judge, served),
                    free_slot=partial(self._end_stream, served, meter, record),
                )
        except BaseException:
            answer.close()
            raise
        # Checked before the payment is settled: an invalid answer is not charged.
        if request.endpoint is Endpoint.EMBEDDINGS and request.fields.get("dimensions"):
            require_dimensions(parse_answer(body), request.fields["dimensions"])
        meter.take_answer(body)
        usage = meter.total()
        body = answer_format.whole(body, usage)
        await payment.begin(work)
        record(usage)
        answer_hash = Digest(hashlib.sha256(body).digest())
        receipt = charged(
            receipt,
            usage,
            cached_price=served.quote.cached_input,
            answer_hash=answer_hash,
            now=self.clock.now(),
        )
        return WholeAnswer(body, answer.content_type, receipt, meter.is_overclaimed())

    def _cache(self, request: InferenceRequest, served: ServedModel, salt: str) -> _Cache:
        """Only vLLM and SGLang are known to keep payers' caches apart. SGLang ignores the salt of
        embeddings and rankings."""
        separating = [Software.VLLM]
        if request.endpoint not in WITHOUT_OUTPUT:
            separating.append(Software.SGLANG)
        if self.model_info.runs(served, *separating):
            return _Cache(salt)
        prompt = checksums_of(request, salt)
        return _Cache(salt, prompt, self.own_prompts.cached_tokens(served.upstream, prompt))

    def _record_usage(
        self,
        payer: Address,
        request: InferenceRequest,
        served: ServedModel,
        cache: _Cache,
        usage: Usage,
    ) -> None:
        self.usual.record(payer, request, served, usage)
        self.own_prompts.remember(served.upstream, cache.prompt, usage.input)

    def _end_stream(
        self, served: ServedModel, meter: Meter, record: Callable[[Usage], None]
    ) -> None:
        """Free a stream's slot. Only its end shows whether the model works."""
        if meter.is_complete:
            record(meter.total())
            served.upstream.clear(served.upstream_model)
        else:
            served.upstream.suspect(served.upstream_model)
        self.ticks.streams -= 1
        served.upstream.streams -= 1
        self.slots.release(served.upstream)

    def _uncharged_receipt(
        self,
        request: InferenceRequest,
        served: ServedModel,
        payment: RequestPayment,
        *,
        price: Price,
    ) -> Receipt:
        """Start a request's receipt. `charged` adds the usage and the answer's hash later."""
        return Receipt(
            id=payment.receipt_id(),
            gateway=self.gateway,
            payer=payment.payer,
            key=payment.key,
            promised_usd6=payment.promised_usd6,
            cluster_id=served.cluster_id,
            model=request.model,
            request_hash=Digest(hashlib.sha256(request.body).digest()),
            answer_hash=Digest(bytes(32)),
            input_tokens=0,
            output_tokens=0,
            price=price,
            charge_usd6=0,
            served_at=self.clock.now(),
        )

    def _enforced_context(self, served: ServedModel) -> int | None:
        """Return the context's length, if the server ends answers there. Ollama and llama.cpp
        accept any limit, and without one they may write past the context's end."""
        if self.model_info.runs(served, Software.OLLAMA, Software.LLAMA_CPP):
            return None
        return self.model_info.context_tokens(served)

    async def _post_until_accepted(
        self, request: InferenceRequest, served: ServedModel, paid_limit: int | None, cache: _Cache
    ) -> tuple[UpstreamResponse, bytes, _Cache]:
        """Send a request. If the server rejects its cache salt, its token limit or some of its
        images, send it again without them. Any other rejection is raised.

        Returns the answer, its body, and the cache settings that the server accepted.
        """
        limit = paid_limit
        while True:
            try:
                answer, body = await self._post(request, served, limit, cache)
            except UpstreamAnswered as rejection:
                rejects_salt = cache.salt is not None and CACHE_SALT in rejection.message
                is_too_long = rejection.reason == CONTEXT_EXCEEDED
                if rejects_salt:
                    cache = cache.without_salt()
                elif is_too_long and limit and self._writes_until_context_ends(request, served):
                    # The context ends before the paid limit does, so it limits the answer.
                    limit = None
                elif blames_image(rejection.reason, rejection.message):
                    has_removed_images = await self.image_check.leave_out_unreadable(
                        served, request.attachments, cache.salt
                    )
                    if not has_removed_images:
                        raise
                    # The shorter prompt may leave room for more tokens than were paid for.
                    limit = paid_limit
                else:
                    raise
            else:
                return answer, body, cache

    def _writes_until_context_ends(self, request: InferenceRequest, served: ServedModel) -> bool:
        """Whether an answer without a token limit can fill the context, and then stops. A plain
        completion would stop after 16 tokens instead."""
        return request.endpoint is Endpoint.CHAT and self._enforced_context(served) is not None

    async def _post(
        self, request: InferenceRequest, served: ServedModel, limit: int | None, cache: _Cache
    ) -> tuple[UpstreamResponse, bytes]:
        """Send a request. Return the answer, with its body unless it is a stream."""
        path, question = self._question(request, served, limit, cache)
        answer = await self.upstreams.post(
            served.upstream,
            path,
            question,
            is_stream=request.is_stream,
            probe=partial(self._probe, request, served),
        )
        if request.is_stream:
            return answer, b""
        with closing(answer):
            body = await answer.body()
        if path == ollama.EMBED_PATH:
            body = ollama.embeddings(request, body)
        return answer, body

    def _question(
        self, request: InferenceRequest, served: ServedModel, limit: int | None, cache: _Cache
    ) -> tuple[str, bytes]:
        """Build the path and body for the model server, limiting the answer to `limit` tokens."""
        info = self.model_info
        model = served.upstream_model
        if request.endpoint is Endpoint.EMBEDDINGS and info.runs(served, Software.OLLAMA):
            return ollama.EMBED_PATH, ollama.embed_question(request, model)
        body = request.for_upstream(
            model,
            max_tokens=limit,
            is_counted=served.count is not None,
            salt=cache.salt,
            skips_cache=not cache.own_tokens and info.runs(served, Software.LLAMA_CPP),
        )
        return request.endpoint, body

    def _probe(self, request: InferenceRequest, served: ServedModel) -> tuple[str, bytes]:
        """Build the path and body of a minimal request that tests whether the server works."""
        model = served.upstream_model
        if self.model_info.kind(served) is Kind.EMBEDDING:
            return probe(Kind.EMBEDDING, model)
        if request.endpoint is Endpoint.COMPLETIONS:
            return completion_probe(model)
        return probe(_KINDS[request.endpoint], model)
