"""Checks a fleet's model servers, and checks its clusters and quotes against the chain."""

import asyncio
from collections.abc import AsyncIterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime
from typing import Final

import httpx

from rackstream.base.clock import SystemClock
from rackstream.chain.client import ChainClient
from rackstream.chain.contracts import Authority, ClusterRegistry, ModelRegistry
from rackstream.chain.deployments import Deployment
from rackstream.chain.views import ClusterStatus
from rackstream.domain.errors import ConfigurationError, ContractReverted, UpstreamUnavailable
from rackstream.domain.payments.prices import SignedQuote
from rackstream.domain.types import BPS, DAY_SECONDS, ClusterId
from rackstream.kit.service.preflight.findings import Finding, bad, good, noted, unchecked
from rackstream.sell.fleet.model_servers import (
    NOT_FOR_SALE,
    SOLD_KINDS,
    Ask,
    Kind,
    Software,
    asker,
    is_listed,
    listed_names,
    measure_template,
    probe_kind,
    read_report,
)
from rackstream.sell.gateway.inference.fleet import Fleet, ServedModel
from rackstream.sell.gateway.inference.metering import MESSAGE_TOKENS, TEMPLATE_TOKENS
from rackstream.sell.gateway.inference.monitors.cluster_monitor import (
    RELIABLE_BPS,
    ClusterMonitor,
    require_registered,
    require_stated,
)
from rackstream.sell.gateway.inference.monitors.lease_monitor import LeaseMonitor

SOON_SECONDS: Final = 7 * DAY_SECONDS
"""The check warns about quotes that expire within this time."""

_LAST_DATE: Final = 253_402_300_799


async def clusters(
    fleet: Fleet, client: ChainClient, deployment: Deployment
) -> AsyncIterator[Finding]:
    """Check that each cluster is live and operated by the signers of its quotes."""
    monitor = ClusterMonitor(fleet, client, deployment, SystemClock())
    await monitor.refresh()
    for cluster_id in fleet.clusters:
        yield await _cluster(fleet, monitor.registry, monitor.authority, cluster_id)
    if not any(health.is_live for health in fleet.health.values()):
        yield bad(
            "cluster",
            "no request can be served: no cluster is both live and has a price quote signed by"
            " its operator",
        )


async def _cluster(
    fleet: Fleet, registry: ClusterRegistry, authority: Authority, cluster_id: ClusterId
) -> Finding:
    subject = "cluster"
    name = f"cluster {cluster_id}"
    try:
        status = (await registry.cluster(cluster_id)).status
    except ContractReverted:
        status = ClusterStatus.NONE
    if status is ClusterStatus.NONE:
        return bad(subject, f"{name} is not registered: remove it from the fleet file")
    for operator in fleet.operators(cluster_id):
        if not await authority.is_operator(operator, cluster_id):
            return bad(
                subject,
                f"{name}: {operator} signed a quote but is not its operator; no request is served"
                " there until its operator signs one (`rackstream model quote`), or this account is"
                " appointed (`rackstream cluster appoint`)",
            )
    if status is not ClusterStatus.LIVE:
        return noted(subject, f"{name} is {status.name.lower()}: no request is served there now")
    if not fleet.health[cluster_id].is_reliable:
        return noted(
            subject,
            f"{name} is live but has the lowest priority: its measurements are stale, or it was"
            f" available less than {RELIABLE_BPS * 100 // BPS} % of the last day",
        )
    return good(subject, f"{name} is live")


async def leases(
    fleet: Fleet, client: ChainClient, deployment: Deployment, now: int
) -> AsyncIterator[Finding]:
    """Warn about servers whose GPUs are leased or may be leased."""
    monitor = LeaseMonitor(fleet, client, deployment)
    await monitor.refresh(now)
    for cluster_id in fleet.clusters:
        for server in fleet.servers(cluster_id):
            if server.is_leased:
                yield noted("lease", f"{server.host} gets no requests while its GPUs are leased")
            elif cluster_id in monitor.uncertain and not server.gpu_ids:
                yield noted(
                    "lease",
                    f"{server.host} may use leased GPUs of cluster {cluster_id}: name its GPUs in"
                    " the fleet file (`rackstream model quote --uuids`), or under `serve` as `gpus`"
                    " in rackstream.toml",
                )


async def quotes(
    fleet: Fleet, client: ChainClient, deployment: Deployment, now: int
) -> AsyncIterator[Finding]:
    """Check that each quote is valid at the Unix time `now`. If a quote names a model owner, also
    check that this owner has registered the model."""
    models = ModelRegistry(client, deployment.address_of("ModelRegistry"))
    for signed in fleet.quotes:
        yield _quote(signed, now)
        if signed.quote.model_owner is None:
            continue
        try:
            await require_registered(models, signed.quote)
        except ConfigurationError as error:
            yield bad("model", f"{error.message}; register it with `rackstream model register`")
        else:
            yield good(
                "model", f"{signed.quote.model!r} is registered by {signed.quote.model_owner}"
            )


async def statements(
    fleet: Fleet, client: ChainClient, deployment: Deployment
) -> AsyncIterator[Finding]:
    """Check that each statement about a model is signed by the model's registered owner."""
    models = ModelRegistry(client, deployment.address_of("ModelRegistry"))
    for name, signed in fleet.statements.items():
        try:
            await require_stated(models, deployment.chain_id, signed)
        except ConfigurationError as error:
            yield bad(
                "statement",
                f"{error.message}; `rackstream model sign-statement` signs a new one",
            )
        else:
            yield good("statement", f"{name!r} is described by its owner {signed.statement.owner}")


def _quote(signed: SignedQuote, now: int) -> Finding:
    quote = signed.quote
    text = f"{quote.model!r} on cluster {quote.cluster_id}, signed by {signed.operator}"
    if quote.valid_until <= now:
        return bad(
            "quote",
            f"{text}, expired {_utc(quote.valid_until)}: renew it with `rackstream model quote`",
        )
    if quote.valid_from > now:
        return noted("quote", f"{text}, is valid only from {_utc(quote.valid_from)}")
    if quote.valid_until - now < SOON_SECONDS:
        return noted("quote", f"{text}, expires soon, {_utc(quote.valid_until)}")
    return good("quote", f"{text}, is valid until {_utc(quote.valid_until)}")


async def servers(fleet: Fleet, http: httpx.AsyncClient) -> AsyncIterator[Finding]:
    """Check that each server answers and has its models, and that each model has a server."""
    served_models: dict[int, list[ServedModel]] = {}
    for of_model in fleet.models.values():
        for served in of_model:
            served_models.setdefault(id(served.upstream), []).append(served)
    reports = await asyncio.gather(*(_server(http, group) for group in served_models.values()))
    answering: set[str] = set()
    for findings, models in reports:
        answering.update(models)
        for finding in findings:
            yield finding
    for model in fleet.models:
        if model not in answering:
            yield bad("server", f"no reachable server has {model!r}")


async def _server(
    http: httpx.AsyncClient, served_models: Sequence[ServedModel]
) -> tuple[list[Finding], list[str]]:
    """Check a server. Returns the findings, and the public names of the models that it has."""
    upstream = served_models[0].upstream
    subject = "server"
    host = upstream.host
    ask = asker(http, upstream.url, upstream.headers)
    try:
        status, listed = await ask("/v1/models", None)
    except UpstreamUnavailable as error:
        return [noted(subject, f"{error.message}; `rackstream model remove-server` removes it")], []
    if status in (401, 403):
        return [bad(subject, f"{host} rejects the API key ({status}): correct its apiKeyFile")], []
    if status >= 500:
        return [noted(subject, f"{host} answered {status} to GET /v1/models")], []
    names = listed_names(listed)
    found = [model for model in served_models if await _has(ask, names, model.upstream_model)]
    findings = []
    missing = sorted({model.upstream_model for model in served_models if model not in found})
    if missing:
        text = f"{host} answers but does not list {', '.join(missing)}"
        if names:
            text += f"; it has {', '.join(names)}"
        findings.append(noted(subject, text))
    if found:
        served = ", ".join(sorted({model.upstream_model for model in found}))
        findings.append(good(subject, f"{host} serves {served}"))
    for model in found:
        try:
            findings += await _advice(ask, model)
        except UpstreamUnavailable as error:
            text = f"slots and template of {model.upstream_model} are not checked"
            findings.append(unchecked(subject, f"{text}: {error.message}"))
    return findings, [model.quote.model for model in found]


async def _has(ask: Ask, names: Sequence[str], model: str) -> bool:
    """Whether a server has the model. If the server's list `names` lacks the model, probe the
    server anyway. The list is unreliable: Ollama adds a tag to model names, llama.cpp accepts any
    name, and some servers list no models."""
    if is_listed(model, names):
        return True
    with suppress(UpstreamUnavailable):
        return await probe_kind(ask, model) in SOLD_KINDS
    return False


async def _advice(ask: Ask, served: ServedModel) -> list[Finding]:
    """Warn of a model that cannot be sold, a wrong number of slots, or too few template tokens."""
    upstream = served.upstream
    model = served.upstream_model
    report = await read_report(ask, model)
    findings = []
    if report and report.software is Software.LLAMA_CPP:
        stated = upstream.stated_slots
        if stated and report.slots and stated != report.slots:
            text = f"{upstream.host} has {report.slots} slots, not {stated}"
            findings.append(noted("slots", f"{text}: remove `slots` from its entry"))
    kind = (report.kind or await probe_kind(ask, model)) if report else Kind.CHAT
    if kind is None:
        findings.append(noted("model", f"{model} at {upstream.host} fails a test request"))
    elif kind is Kind.OTHER:
        findings.append(noted("model", f"{model} is not sold: it {NOT_FOR_SALE}"))
    elif kind is Kind.CHAT:
        tokens = await measure_template(ask, model, report)
        if tokens > served.template_tokens + TEMPLATE_TOKENS + MESSAGE_TOKENS:
            findings.append(
                noted(
                    "template",
                    f"{upstream.host} adds up to {tokens} tokens to a prompt for {model}, more"
                    f" than customers are charged for: run `rackstream model quote"
                    f" --template-tokens {tokens}`",
                )
            )
    return findings


def _utc(second: int) -> str:
    if second > _LAST_DATE:
        return "after the year 9999"
    return datetime.fromtimestamp(second, UTC).strftime("%Y-%m-%d %H:%M UTC")
