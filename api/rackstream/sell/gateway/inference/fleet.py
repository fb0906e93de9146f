"""The fleet: which clusters serve which models, at which prices, and which server gets a request.

The operator's file (`RACKSTREAM_GATEWAY_FLEET`) is JSON:

    {"quotes": [signed quote, …],                            `rackstream model quote` writes these
     "upstreams": [{"clusterId": 1, "url": "http://…", "slots": 4, "gpus": ["GPU-5fd4…", …],
                    "models": {"llama-3-70b": "meta-llama/Meta-Llama-3-70B"},
                    "tokenizer": "rackstream-ngram", "templateTokens": 200,
                    "images": {"llama-3-70b": false}, "imageTokens": 8192,
                    "apiKeyFile": "/run/secrets/upstream"}],
     "statements": [signed statement about a model, …]}      `rackstream model sign-statement`

`slots` overrides the server's capacity (`capacity_monitor`). `models` maps the name that customers
use to the server's own name. `templateTokens` is the maximum number of tokens that the server adds
to a prompt. `images` overrides which models read images, and `imageTokens` raises the allowance for
each image.

A server gets no requests while one of its `gpus` is leased, or while it is not up
(`server_monitor`), and none for an unhealthy model (`model_monitor`). Servers with a free slot come
first. They are ranked by:

1. reliability: the server has not failed recently, and its cluster is reliable (`ClusterHealth`);
2. the request's expected cost (`usual_usage`), plus 2 % per 10 ms of round trip (at most 20 %).

`router` chooses among the best.
"""

import asyncio
from collections import deque
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from operator import attrgetter
from pathlib import Path
from typing import Any, Final, NamedTuple

from rackstream.base.files.config import OnMistake, check_keys, read_json, read_text, refuse
from rackstream.domain.errors import (
    ConfigurationError,
    InvalidInput,
    Malformed,
    NotAuthorised,
    NotFound,
    UpstreamUnavailable,
)
from rackstream.domain.payments.model_statement import SignedModelStatement
from rackstream.domain.payments.prices import Price, Quote, SignedQuote
from rackstream.domain.payments.tokenizer import count_tokens
from rackstream.domain.signing.codec import gpu_id_of, parse_uint
from rackstream.domain.signing.eip712 import Eip712Domain
from rackstream.domain.types import BPS, DAY_SECONDS, UINT32_MAX, Address, ClusterId, GpuId
from rackstream.sell.fleet.fleet_file import (
    DEFAULT_IMAGE_TOKENS,
    parse_image_tokens,
    parse_images,
    parse_slots,
    server_url,
)
from rackstream.sell.gateway.errors import UnknownModel
from rackstream.sell.gateway.inference.answers import Usage
from rackstream.sell.gateway.inference.metering import CountTokens
from rackstream.sell.gateway.inference.upstream import ServerState, Upstream

MAX_TEMPLATE_TOKENS: Final = 100_000

OFFER_SECONDS: Final = 300.0
"""How long the price in an x402 offer stays valid: long enough for a person to confirm payment."""

_DISTANCE_STEP_MS: Final = 10
_DISTANCE_STEP_BPS: Final = 200
_MAX_DISTANCE_BPS: Final = 2_000

TOKENIZERS: Final[Mapping[str, CountTokens]] = {"rackstream-ngram": count_tokens}

_FLEET_KEYS: Final = ("quotes", "upstreams", "statements")
_UPSTREAM_KEYS: Final = (
    "clusterId",
    "url",
    "slots",
    "gpus",
    "models",
    "tokenizer",
    "templateTokens",
    "images",
    "imageTokens",
    "apiKeyFile",
)


@dataclass(frozen=True, slots=True)
class ClusterHealth:
    """A cluster's status on chain. A cluster is reliable if its metrics are not stale, and its GPUs
    were available for at least 95 % of its last 24 final hours."""

    is_live: bool
    is_reliable: bool
    region: str = ""

    def is_in(self, regions: Iterable[str]) -> bool:
        """Whether the cluster is in one of these lower-case regions. `eu` includes `eu-west-1`."""
        return any(f"{self.region.lower()}-".startswith(f"{region}-") for region in regions)


@dataclass(frozen=True, slots=True)
class ServedModel:
    """One model on one server, with the signed quote that sets its price."""

    signed: SignedQuote
    upstream: Upstream
    upstream_model: str
    count: CountTokens | None
    template_tokens: int = 0
    reads_images: bool | None = None
    image_tokens: int = DEFAULT_IMAGE_TOKENS

    def added_tokens(self, images: int) -> int:
        """Return the input tokens that the operator has declared beyond the usual allowances."""
        return self.template_tokens + images * (self.image_tokens - DEFAULT_IMAGE_TOKENS)

    @property
    def problem(self) -> str | None:
        """Why the model is out of rotation on this server; None if it is healthy."""
        return self.upstream.unhealthy.get(self.upstream_model)

    @property
    def quote(self) -> Quote:
        return self.signed.quote

    @property
    def cluster_id(self) -> ClusterId:
        return self.quote.cluster_id


class Choice(NamedTuple):
    """A served model with its current price, and its lowest price in the last OFFER_SECONDS.

    `cost_usd6` is the request's expected cost. `is_doubtful` means that the server has just failed,
    or that its cluster is not reliable.
    """

    served: ServedModel
    price: Price
    lowest_price: Price
    cost_usd6: int = 0
    is_doubtful: bool = False

    def rank(self) -> tuple[bool, int, int]:
        """Return a key that sorts the best choice first. Distance does not affect prices."""
        distance_ms = self.served.upstream.round_trip_ms or 0
        penalty_bps = min(distance_ms // _DISTANCE_STEP_MS * _DISTANCE_STEP_BPS, _MAX_DISTANCE_BPS)
        return self.is_doubtful, self.cost_usd6 * (BPS + penalty_bps), distance_ms

    def is_as_good_as(self, best: Choice) -> bool:
        """Whether this choice is as reliable and cheap as the best one, and about as near."""
        distance_ms = self.served.upstream.round_trip_ms or 0
        best_ms = best.served.upstream.round_trip_ms or 0
        return (
            self.is_doubtful == best.is_doubtful
            and self.cost_usd6 <= best.cost_usd6
            and distance_ms <= best_ms + max(_DISTANCE_STEP_MS, best_ms // 4)
        )


class LowestLoad:
    """Tracks a cluster's lowest load during the last OFFER_SECONDS."""

    def __init__(self) -> None:
        # The loads increase with their times: a load is forgotten when a lower one follows.
        self._times: deque[float] = deque()
        self._loads: deque[int] = deque()

    def update(self, now: float, load_bps: int) -> int:
        """Record the current load, and return the lowest recent load."""
        while self._loads and self._loads[-1] >= load_bps:
            self._times.pop()
            self._loads.pop()
        self._times.append(now)
        self._loads.append(load_bps)
        while self._times[0] < now - OFFER_SECONDS:
            self._times.popleft()
            self._loads.popleft()
        return self._loads[0]


class Fleet:
    """The models and servers that the gateway sells. `ClusterMonitor` updates `health`."""

    def __init__(
        self,
        served_models: Iterable[ServedModel],
        statements: Iterable[SignedModelStatement] = (),
    ) -> None:
        self._lowest_loads: dict[ClusterId, LowestLoad] = {}
        self.health: dict[ClusterId, ClusterHealth] = {}
        self._fill(served_models, statements)

    def adopt(self, other: Fleet) -> None:
        """Copy another fleet's models, servers and health. Existing servers keep their state."""
        known = {
            (served.cluster_id, served.upstream.url): served.upstream for served in self._served()
        }
        served_models = []
        for served in other._served():
            new = served.upstream
            server = known.get((served.cluster_id, new.url), new)
            if server.stated_slots != new.stated_slots:
                server.stated_slots = new.stated_slots
                server.slots = new.slots
            server.headers = new.headers
            server.gpu_ids = new.gpu_ids
            server.is_leased = new.is_leased
            served_models.append(replace(served, upstream=server))
        self._fill(served_models, other.statements.values())
        self.health = other.health

    def _served(self) -> list[ServedModel]:
        return [served for of_model in self._by_model.values() for served in of_model]

    def _fill(
        self, served_models: Iterable[ServedModel], statements: Iterable[SignedModelStatement]
    ) -> None:
        self.statements = {signed.statement.name: signed for signed in statements}
        """The statements that model owners have signed, by model name."""
        self._by_model: dict[str, list[ServedModel]] = {}
        self._at_server: dict[Upstream, list[ServedModel]] = {}
        servers: dict[ClusterId, dict[int, Upstream]] = {}
        for served in served_models:
            self._by_model.setdefault(served.quote.model, []).append(served)
            self._at_server.setdefault(served.upstream, []).append(served)
            servers.setdefault(served.cluster_id, {})[id(served.upstream)] = served.upstream
            self._lowest_loads.setdefault(served.cluster_id, LowestLoad())
        self._by_cluster = {cluster_id: [*by_id.values()] for cluster_id, by_id in servers.items()}
        self.by_server = {served.upstream: served for served in self._served()}
        """Each server, with one of its models."""

    @property
    def clusters(self) -> list[ClusterId]:
        return sorted(self._by_cluster)

    @property
    def models(self) -> Mapping[str, Sequence[ServedModel]]:
        return self._by_model

    @property
    def quotes(self) -> list[SignedQuote]:
        """The signed quotes, without duplicates."""
        return list(dict.fromkeys(served.signed for served in self._served()))

    def has_price(self, now: int) -> bool:
        """Whether any quote is valid at this Unix time. A fleet without models needs none."""
        quotes = [signed.quote for signed in self.quotes]
        return not quotes or any(quote.valid_from <= now < quote.valid_until for quote in quotes)

    def quote_days(self, now: int) -> dict[tuple[int, str], float]:
        """The days until the last quote expires, by cluster and model."""
        quotes = sorted((signed.quote for signed in self.quotes), key=attrgetter("valid_until"))
        return {
            (quote.cluster_id, quote.model): (quote.valid_until - now) / DAY_SECONDS
            for quote in quotes
        }

    def healthy_models(self) -> list[str]:
        """Name the models that are in rotation on at least one server."""
        return [
            name
            for name, served_models in self._by_model.items()
            if not all(served.problem for served in served_models)
        ]

    def operators(self, cluster_id: ClusterId) -> set[Address]:
        """Return the signers of the cluster's quotes."""
        return {signed.operator for signed in self.quotes if signed.quote.cluster_id == cluster_id}

    def servers(self, cluster_id: ClusterId) -> Sequence[Upstream]:
        return self._by_cluster.get(cluster_id, ())

    def models_at(self, server: Upstream) -> Sequence[ServedModel]:
        return self._at_server.get(server, ())

    def load_bps(self, cluster_id: ClusterId) -> int:
        """Return the share of a cluster's slots in use, in basis points. Leased servers are
        excluded."""
        taken = 0
        slots = 0
        for server in self._by_cluster[cluster_id]:
            if not server.is_leased:
                taken += min(server.load, server.slots)
                slots += server.slots
        if not slots:
            return BPS
        return taken * BPS // slots

    def choices(
        self, model: str, usage: Usage, now: int, regions: Sequence[str] = ()
    ) -> list[Choice]:
        """List the servers for a request of about `usage` tokens, best first. If `regions` is
        given, list only servers of clusters in those regions. Servers that are full or down come
        last, since the request may wait for them. A cluster without a working server is left out.

        Raises UnknownModel if the fleet has no quote for the model, and NotFound if no cluster in
        the regions serves it. Raises UpstreamUnavailable if every server is down, is leased,
        belongs to a cluster that is not live, lacks a valid quote, or has the model unhealthy.
        """
        served_models = self._by_model.get(model)
        if served_models is None:
            raise UnknownModel(model, sorted(self._by_model))
        if regions:
            served_models = self._in_regions(served_models, regions)
        loop_time = asyncio.get_running_loop().time()
        found: list[Choice] = []
        working: set[ClusterId] = set()
        # A cluster's servers share its quote and its load.
        prices: dict[ClusterId, tuple[Price, Price, int]] = {}
        for served in served_models:
            quote = served.quote
            server = served.upstream
            cluster_id = quote.cluster_id
            health = self.health.get(cluster_id)
            if health is None or not health.is_live or server.is_leased or served.problem:
                continue
            if not quote.valid_from <= now < quote.valid_until:
                continue
            if cluster_id not in prices:
                load_bps = self.load_bps(cluster_id)
                lowest_bps = self._lowest_loads[cluster_id].update(loop_time, load_bps)
                price = quote.price_at(load_bps)
                cost_usd6 = price.charge_up_usd6(usage.input, usage.output)
                prices[cluster_id] = price, quote.price_at(lowest_bps), cost_usd6
            price, lowest_price, cost_usd6 = prices[cluster_id]
            is_doubtful = server.has_recently_failed(loop_time) or not health.is_reliable
            found.append(
                Choice(served, price, lowest_price, cost_usd6=cost_usd6, is_doubtful=is_doubtful)
            )
            if server.state is not ServerState.DOWN:
                working.add(cluster_id)
        if not working:
            quotes = (served.quote for served in served_models)
            if not any(quote.valid_from <= now < quote.valid_until for quote in quotes):
                raise UpstreamUnavailable(
                    f"no server for {model!r} has a price that is valid now; its operator must"
                    " sign one"
                )
            raise UpstreamUnavailable(f"no server for {model!r} is available now; try again later")
        if len(working) < len(prices):
            found = [choice for choice in found if choice.served.cluster_id in working]
        return sorted(found, key=_order)

    def _in_regions(
        self, served_models: Sequence[ServedModel], regions: Sequence[str]
    ) -> list[ServedModel]:
        clusters = {served.cluster_id for served in served_models} & self.health.keys()
        wanted = {cluster for cluster in clusters if self.health[cluster].is_in(regions)}
        if not wanted:
            asked = ", ".join(regions)
            known = ", ".join(sorted({self.health[cluster].region for cluster in clusters} - {""}))
            raise NotFound(
                f"{served_models[0].quote.model!r} is not served in the region {asked}; its"
                f" regions: {known or 'none'}",
                value=asked,
                limit=known,
            )
        return [served for served in served_models if served.cluster_id in wanted]


def _order(choice: Choice) -> tuple[object, ...]:
    """Return the sort key of `Fleet.choices`."""
    server = choice.served.upstream
    is_doubtful, weighted_cost, _ = choice.rank()
    return (
        not server.takes_requests,
        not server.has_room,
        is_doubtful,
        weighted_cost,
        server.load / server.slots,
    )


def load_fleet(
    path: Path, domain: Eip712Domain, on_mistake: OnMistake = refuse, *, may_be_empty: bool = False
) -> Fleet:
    """Load the operator's fleet file and verify the signatures of its quotes.

    Raises:
        ConfigurationError: The file cannot be read or is invalid.
    """
    try:
        content = _object(read_json(path, on_mistake=on_mistake), "fleet")
        check_keys(content, _FLEET_KEYS, "the fleet file", on_mistake)
        upstreams = _list(content, "upstreams")
        for number, entry in enumerate(upstreams, 1):
            fields = _object(entry, f"upstream {number}")
            check_keys(fields, _UPSTREAM_KEYS, f"upstream {number}", on_mistake)
        quotes = [SignedQuote.from_json(entry) for entry in _list(content, "quotes")]
        for quote in quotes:
            quote.require_signed(domain)
        served_models = [served for entry in upstreams for served in _served_models(entry, quotes)]
        statements = _statements(content, quotes)
    except (InvalidInput, NotAuthorised) as error:
        where = "" if error.value == str(path) else f"{path}: "
        raise ConfigurationError(where + error.message) from None
    if not served_models and not may_be_empty:
        raise ConfigurationError(
            f"{path}: no upstream server has a model with a price quote. Add one with `rackstream"
            f" model quote`"
        )
    return Fleet(served_models, statements)


def _statements(content: object, quotes: Sequence[SignedQuote]) -> list[SignedModelStatement]:
    """Parse the fleet file's model statements, and check that the quotes name the same owners.

    The statements' signatures are not checked here, because that needs the ModelRegistry contract.
    """
    if "statements" not in _object(content, "fleet"):
        return []
    found = dict[str, SignedModelStatement]()
    for entry in _list(content, "statements"):
        signed = SignedModelStatement.from_json(entry)
        name = signed.statement.name
        owner = signed.statement.owner
        if name in found:
            raise InvalidInput(
                f"the fleet file has two statements about the model {name!r}: remove one"
            )
        for offer in quotes:
            if offer.quote.model == name and offer.quote.model_owner not in (None, owner):
                raise InvalidInput(
                    f"the model owner's statement about {name!r} is by {owner}, but the price"
                    f" quote of cluster {offer.quote.cluster_id} names the owner"
                    f" {offer.quote.model_owner}"
                )
        found[name] = signed
    return list(found.values())


def _served_models(entry: object, quotes: Sequence[SignedQuote]) -> list[ServedModel]:
    fields = _object(entry, "upstream")
    cluster_id = ClusterId(parse_uint(fields.get("clusterId"), "clusterId", UINT32_MAX))
    url = fields.get("url")
    models = _object(fields.get("models"), "models")
    if not isinstance(url, str) or not url.startswith(("http://", "https://")):
        raise InvalidInput("a model server's `url` must begin with http:// or https://")
    slots = parse_slots(fields.get("slots"))
    tokenizer = fields.get("tokenizer")
    if tokenizer is not None and str(tokenizer) not in TOKENIZERS:
        raise InvalidInput(f"tokenizer {tokenizer!r} is unknown; use one of {sorted(TOKENIZERS)}")
    server = Upstream(
        url=server_url(url),
        stated_slots=slots,
        headers=_secret(fields.get("apiKeyFile")),
        gpu_ids=_gpu_ids(fields.get("gpus", [])),
    )
    template = parse_uint(fields.get("templateTokens", 0), "templateTokens", MAX_TEMPLATE_TOKENS)
    images = _object(fields.get("images", {}), "images")
    found: list[ServedModel] = []
    for model, upstream_model in models.items():
        matching = [
            signed
            for signed in quotes
            if signed.quote.cluster_id == cluster_id and signed.quote.model == model
        ]
        if not isinstance(upstream_model, str):
            raise Malformed(
                f"models.{model}", upstream_model, "the name that the server uses for the model"
            )
        if not matching:
            raise InvalidInput(
                f"cluster {cluster_id} has no price quote for {model!r}: add one with `rackstream"
                f" model quote`"
            )
        quote = max(matching, key=lambda signed: signed.quote.valid_until)
        count = None if tokenizer is None else TOKENIZERS[tokenizer]
        found.append(
            ServedModel(
                signed=quote,
                upstream=server,
                upstream_model=upstream_model,
                count=count,
                template_tokens=template,
                reads_images=parse_images(images.get(model)),
                image_tokens=parse_image_tokens(fields.get("imageTokens")) or DEFAULT_IMAGE_TOKENS,
            )
        )
    return found


def _gpu_ids(uuids: object) -> frozenset[GpuId]:
    if not isinstance(uuids, list) or not all(isinstance(uuid, str) and uuid for uuid in uuids):
        raise InvalidInput("a model server's `gpus` must be a list of UUIDs")
    return frozenset(map(gpu_id_of, uuids))


def _secret(path: object) -> dict[str, str]:
    if path is None:
        return {}
    if not isinstance(path, str):
        raise Malformed("apiKeyFile", path, "the name of a file")
    key = read_text(Path(path)).strip()
    if not (key.isascii() and key.isprintable()):
        raise Malformed("apiKeyFile", path, "a file with the key in one line of ASCII")
    return {"authorization": f"Bearer {key}"}


def _object(value: object, name: str) -> Mapping[str, Any]:
    if not isinstance(value, dict):
        raise InvalidInput(f"{name} is not an object")
    return value


def _list(content: object, name: str) -> list[object]:
    entries = _object(content, "fleet").get(name)
    if not isinstance(entries, list):
        raise InvalidInput(f"{name} is not a list")
    return entries
