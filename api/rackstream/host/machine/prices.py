"""Updates the gateway's fleet file to match the `[[sell]]` sections of rackstream.toml."""

from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from typing import Any, Final, NamedTuple

from rackstream.base.files.config import read_text
from rackstream.base.files.ownership import make_folder
from rackstream.domain.attestation.promise import split_name
from rackstream.domain.errors import BadSignature, Incoherent, NotFound, UpstreamUnavailable
from rackstream.domain.formatting import price
from rackstream.domain.payments.prices import Quote, SignedQuote
from rackstream.domain.redaction import host_of
from rackstream.domain.types import DAY_SECONDS, YEAR_SECONDS, Address, ClusterId
from rackstream.host.machine.config import Config, Sale
from rackstream.kit.cli.run import Run
from rackstream.sell.fleet import fleet_file
from rackstream.sell.fleet.fleet_file import Server
from rackstream.sell.fleet.model_servers import ModelServer, discover
from rackstream.sell.payments.plans import quote_message, quote_start
from rackstream.sell.payments.reader import find_model

_VALID_SECONDS: Final = YEAR_SECONDS
_RENEW_SECONDS: Final = 180 * DAY_SECONDS

_PARALLEL_QUERIES: Final = 16


class FoundServers(NamedTuple):
    """The sales with their servers, and a message for each server or model that cannot sell."""

    servers: list[tuple[Sale, Server]]
    problems: list[str]


def find_servers(config: Config) -> FoundServers:
    """Query each `[[sell]]` section's model server, and keep the models that the section names.

    A server that does not answer keeps the models that the fleet file already lists for it.

    Raises NotFound if a server lacks a model, and the errors of `discover`. Raises
    UpstreamUnavailable only if there would be nothing to sell.
    """
    with ThreadPoolExecutor(_PARALLEL_QUERIES) as threads:
        queries = [threads.submit(_query, sale) for sale in config.sales]
    found = FoundServers([], [])
    for sale, query in zip(config.sales, queries, strict=True):
        try:
            server = query.result()
            found.problems.extend(map(server.why_unsold, server.unsellable))
            if server.models:
                # The cluster may have no id yet.
                found.servers.append((sale, server.fleet_entry(cluster_id=0)))
        except UpstreamUnavailable as error:
            earlier = fleet_file.find_server(config.fleet, sale.url)
            known = earlier.models if earlier else {}
            kept = {name: known[name] for name in sale.models if name in known}
            if earlier and kept:
                found.servers.append((sale, replace(earlier, models=kept)))
            outcome = "It stays in the fleet, and sells again when it is back."
            if new := [name for name in sale.models if name not in kept]:
                outcome = f"To sell {', '.join(new)} there, start it and run this again."
            found.problems.append(f"{error.message}. {outcome}")
    if found.problems and not found.servers:
        raise UpstreamUnavailable("\n".join(found.problems))
    return found


def _query(sale: Sale) -> ModelServer:
    """Describe the section's server, with only the models that the section names."""
    key = read_text(sale.api_key_file).strip() if sale.api_key_file else None
    server = discover(sale.url, key)
    served = {model.name: model for model in server.models}
    unsellable = tuple(name for name in sale.models if name in server.unsellable)
    sold = [name for name in sale.models if name not in unsellable]
    if missing := [name for name in sold if name not in served]:
        raise NotFound(
            f"the server at {host_of(sale.url)} has no model {missing[0]!r}. It has"
            f" {', '.join(served)}",
            value=missing,
        )
    return replace(server, models=tuple(served[name] for name in sold), unsellable=unsellable)


def describe(sale: Sale) -> Iterator[str]:
    cached = "" if sale.cached_input is None else f" ({price(sale.cached_input)} if cached)"
    for model in sale.models:
        yield (
            f"Sell {model} at {price(sale.price.input)} for a million input tokens{cached} and"
            f" {price(sale.price.output)} for a million output tokens, for a year."
        )


def unlisted_gpus(config: Config) -> list[str]:
    """Return an instruction for each `[[sell]]` section that names GPUs outside the manifest."""
    listed = {name for gpu in config.gpus for name in (gpu.uuid, split_name(gpu.uuid).base)}
    return [
        f"Correct `gpus` of the server at {host_of(sale.url)} in {config.path.name}:"
        f" {config.manifest.name} does not have {', '.join(unlisted)}."
        for sale in config.sales
        if (unlisted := [uuid for uuid in sale.gpus if uuid not in listed])
    ]


async def write_fleet(
    run: Run, config: Config, cluster_id: int, servers: list[tuple[Sale, Server]]
) -> None:
    """Write the gateway's fleet file, which lists the model servers and their signed prices. Sign
    each price that is new, has changed, or was last signed at least 6 months ago."""
    now = await run.platform.now()
    known = {signed.quote.model: signed for signed in fleet_file.read_quotes(config.fleet)}
    quotes: dict[str, SignedQuote] = {}
    for sale, _ in servers:
        for model, term in zip(sale.models, describe(sale), strict=True):
            owner = await _model_owner(run, known.get(model))
            wanted = Quote(
                cluster_id=ClusterId(cluster_id),
                model=model,
                floor=sale.price,
                ceiling=sale.price,
                valid_from=await quote_start(run.platform),
                valid_until=now + _VALID_SECONDS,
                model_owner=owner,
                cached_input=sale.cached_input,
            )
            if model not in known or not await _is_current(run, known[model], wanted):
                message = await quote_message(run.platform, run.address, wanted)
                royalty = f" Its owner, {owner}, keeps its royalty." if owner else ""
                signature = run.sign(message.typed_data(), term + royalty)
                known[model] = SignedQuote(wanted, run.address, signature)
            quotes[model] = known[model]
    upstreams = _upstreams(config, cluster_id, servers)
    if not run.mode.dry_run:
        # The servers' URLs can contain secrets, so the folder must be private.
        make_folder(config.data, 0o700)
        fleet_file.put_all(config.fleet, quotes.values(), upstreams.values())


async def _model_owner(run: Run, earlier: SignedQuote | None) -> Address | None:
    """Return the owner that an earlier quote names, unless that was for another deployment."""
    if earlier is None or (owner := earlier.quote.model_owner) is None:
        return None
    return owner if await find_model(run.platform, owner, earlier.quote.model) else None


def _upstreams(
    config: Config, cluster_id: int, servers: list[tuple[Sale, Server]]
) -> dict[str, dict[str, Any]]:
    """Build the fleet file's entry for each model server, keyed by its URL."""
    upstreams: dict[str, dict[str, Any]] = {}
    stated_slots = {sale.url: sale.slots for sale in config.sales if sale.slots}
    for sale, server in servers:
        slots = stated_slots.get(sale.url)
        entry = replace(server, cluster_id=cluster_id, slots=slots, gpus=sale.gpus).to_json()
        if sale.api_key_file:
            entry["apiKeyFile"] = str(sale.api_key_file)
        if sale.reads_images is not None:
            stated = upstreams.get(sale.url, {}).get("images", {})
            entry["images"] = stated | dict.fromkeys(server.models, sale.reads_images)
        if sale.image_tokens:
            stated_tokens = upstreams.get(sale.url, {}).get("imageTokens", 0)
            entry["imageTokens"] = max(stated_tokens, sale.image_tokens)
        if earlier := upstreams.get(sale.url):
            # Several sales name this server, so merge their entries.
            sizes = (part.get("templateTokens", 0) for part in (earlier, entry))
            models = earlier["models"] | entry["models"]
            entry = earlier | entry | {"models": models, "templateTokens": max(sizes)}
        upstreams[sale.url] = entry
    return upstreams


async def _is_current(run: Run, signed: SignedQuote, wanted: Quote) -> bool:
    """Whether a quote has the wanted terms, is recent, and was signed by this account."""
    old = signed.quote
    has_same_terms = old == replace(wanted, valid_from=old.valid_from, valid_until=old.valid_until)
    needs_renewal = old.valid_from + _RENEW_SECONDS < wanted.valid_from
    if needs_renewal or not has_same_terms:
        return False
    message = await quote_message(run.platform, run.address, old)
    try:
        replace(signed, operator=run.address).require_signed(message.domain)
    except BadSignature, Incoherent:
        # Signed by another account, or for another deployment.
        return False
    return True
