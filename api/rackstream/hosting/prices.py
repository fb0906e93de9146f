"""Updates the gateway's fleet file to match the `[[sell]]` sections of rackstream.toml."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import Any, Final

from rackstream.config_files import read_text
from rackstream.domain.payments.prices import Quote, SignedQuote
from rackstream.errors import BadSignature, Incoherent, NotFound
from rackstream.features.payments import fleet_file
from rackstream.features.payments.model_servers import ModelServer, discover
from rackstream.features.payments.plans import quote_message
from rackstream.formatting import SECONDS_A_DAY, price
from rackstream.hosting.config import Config, Sale
from rackstream.kit.cli.run import Run
from rackstream.redaction import host_of
from rackstream.types import ClusterId

_VALID_SECONDS: Final = 365 * SECONDS_A_DAY
_RENEW_SECONDS: Final = 180 * SECONDS_A_DAY


def find_servers(config: Config) -> list[tuple[Sale, ModelServer]]:
    """Query each `[[sell]]` section's model server, and keep the models that the section names.

    Raises NotFound if a server lacks one of these models, and the errors of `discover`.
    """
    found = []
    for sale in config.sales:
        key = read_text(sale.api_key_file).strip() if sale.api_key_file else None
        server = discover(sale.url, key)
        served = {model.name: model for model in server.models}
        if missing := [name for name in sale.models if name not in served]:
            raise NotFound(
                f"the server at {host_of(sale.url)} has no model {missing[0]!r}. It has"
                f" {', '.join(served)}",
                value=missing,
            )
        found.append((sale, replace(server, models=tuple(served[name] for name in sale.models))))
    return found


def describe(sale: Sale) -> Iterator[str]:
    for model in sale.models:
        yield (
            f"Sell {model} at {price(sale.price.input)} for a million input tokens and"
            f" {price(sale.price.output)} for a million output tokens, for a year."
        )


async def write_fleet(
    run: Run, config: Config, cluster_id: int, servers: list[tuple[Sale, ModelServer]]
) -> None:
    """Write the gateway's fleet file, which lists the model servers and their signed prices. Sign
    each price that is new, has changed, or was last signed at least 6 months ago."""
    now = await run.platform.now()
    known = {signed.quote.model: signed for signed in fleet_file.read_quotes(config.fleet)}
    quotes: dict[str, SignedQuote] = {}
    upstreams: dict[str, dict[str, Any]] = {}
    for sale, server in servers:
        for model, term in zip(sale.models, describe(sale), strict=True):
            wanted = Quote(
                ClusterId(cluster_id), model, sale.price, sale.price, now, now + _VALID_SECONDS
            )
            if model not in known or not await _is_current(run, known[model], wanted):
                message = await quote_message(run.platform, run.address, wanted)
                signature = run.sign(message.typed_data(), term)
                known[model] = SignedQuote(wanted, run.address, signature)
            quotes[model] = known[model]
        entry = server.fleet_entry(cluster_id, sale.gpus).to_json()
        if sale.api_key_file:
            entry["apiKeyFile"] = str(sale.api_key_file)
        if earlier := upstreams.get(sale.url):
            # Several sales name this server, so merge their entries.
            sizes = (part.get("templateTokens", 0) for part in (earlier, entry))
            models = earlier["models"] | entry["models"]
            entry = earlier | entry | {"models": models, "templateTokens": max(sizes)}
        upstreams[sale.url] = entry
    if not run.mode.dry_run:
        # The servers' URLs can contain secrets, so the folder must be private.
        config.data.mkdir(mode=0o700, exist_ok=True)
        fleet_file.put_all(config.fleet, quotes.values(), upstreams.values())


async def _is_current(run: Run, signed: SignedQuote, wanted: Quote) -> bool:
    old = signed.quote
    same = replace(wanted, valid_from=old.valid_from, valid_until=old.valid_until)
    if old != same or old.valid_from + _RENEW_SECONDS < wanted.valid_from:
        return False
    message = await quote_message(run.platform, run.address, old)
    try:
        replace(signed, operator=run.address).require_signed(message.domain)
    except (BadSignature, Incoherent):
        # Signed by another account, or for another deployment.
        return False
    return True
