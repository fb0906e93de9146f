"""Reads `rackstream.toml`, which `scaffold.py` writes and docs/live.md describes."""

import os
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, Final, NamedTuple

from pydantic import AliasChoices, TypeAdapter, ValidationError
from pydantic.alias_generators import to_camel

from rackstream.base.files.config import Problems, as_table, check_keys, read_table, refuse, text_in
from rackstream.base.files.presence import exists, is_dir
from rackstream.base.settings import (
    AccessSettings,
    AdmissionsSettings,
    AgentSettings,
    GatewaySettings,
    KeeperSettings,
    OracleSettings,
    ServiceEnvironment,
    WebSettings,
)
from rackstream.chain import deployments
from rackstream.chain.platform import Platform
from rackstream.chain.record.directory import PLATFORM_FILE_PATH, Directory
from rackstream.domain.amounts import parse_millionths
from rackstream.domain.errors import ConfigurationError, InvalidInput, Malformed
from rackstream.domain.formatting import price as format_price
from rackstream.domain.payments.prices import Price
from rackstream.domain.redaction import host_of
from rackstream.domain.signing.announcements import parse_public_url
from rackstream.domain.signing.codec import parse_address, parse_uint
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.domain.types import Address
from rackstream.host.notify.destinations import Destination, destinations_of, parse_heartbeat
from rackstream.kit.cli.connection import Connection, node_urls
from rackstream.kit.units import PER_MILLION_TOKENS
from rackstream.own.clusters import cluster_file, gpu_manifests
from rackstream.own.clusters.cluster_file import ClusterFile
from rackstream.own.platform.rollout import ROLES
from rackstream.sell.fleet.fleet_file import (
    parse_image_tokens,
    parse_images,
    parse_slots,
    server_url,
)

OWN_PLATFORM: Final = "own"

NODE_ACCOUNT: Final = "keys/agent.json"
"""The `account` of a node: an additional machine, whose only key is its agent's."""


class ServiceKind(NamedTuple):
    """The command that runs a service (`rackstream MODULE`), and the class of its settings."""

    module: str
    settings: type[ServiceEnvironment]


SERVICES: Final = {
    "reporter": ServiceKind("oracle", OracleSettings),
    "agent": ServiceKind("agent", AgentSettings),
    "gateway": ServiceKind("gateway", GatewaySettings),
    "keeper": ServiceKind("keeper", KeeperSettings),
    "admissions": ServiceKind("admissions", AdmissionsSettings),
    "web": ServiceKind("web", WebSettings),
    "access": ServiceKind("access", AccessSettings),
}
"""The kinds of service, keyed by the name of their section in `rackstream.toml`."""

_PUBLIC: Final = ("reporter", "gateway", "web")
"""The services that can have a `publicUrl`."""

_TOP_KEYS: Final = {
    "rpcUrl",
    "chainId",
    "platform",
    "reporters",
    "account",
    "cluster",
    "sell",
    "gas",
    "stablecoin",
    "roles",
    "notify",
}
_SALE_KEYS: Final = {
    "url",
    "models",
    "images",
    "imageTokens",
    "input",
    "output",
    "cachedInput",
    "slots",
    "apiKeyFile",
    "gpus",
}

_DERIVED: Final = {
    "chain_id",
    "rpc_url",
    "rpc_urls",
    "deployments_dir",
    "oracle",
    "cluster_id",
    "fleet",
    "key",
    "keystore",
    "keystore_password_file",
    "reporters",
}
"""Settings that are derived from the rest of the file. A section cannot set them."""


@dataclass(frozen=True)
class Sale:
    """A `[[sell]]` section, which offers one server's models. Prices are in 10⁻⁶ dollars per
    million tokens. Without `slots` or `reads_images`, the gateway asks the server."""

    url: str = field(repr=False)
    models: tuple[str, ...]
    price: Price
    api_key_file: Path | None
    gpus: tuple[str, ...]
    cached_input: int | None
    slots: int | None
    reads_images: bool | None = None
    image_tokens: int | None = None


@dataclass(frozen=True, kw_only=True)
class Notify:
    """The section `[notify]`."""

    destinations: list[Destination]
    heartbeat: str | None = field(repr=False)
    accounts: list[Address]
    interval_seconds: int


@dataclass(frozen=True)
class Config:
    """A parsed `rackstream.toml`.

    Attributes:
        platform: The URL or folder of the deployment record; None if the user runs the platform.
        own_cluster, listed: The cluster that the user issues, and the GPUs that the user operates.
            Both are None if the user only founds a platform or runs a reporter.
        owned: Takes the place of `own_cluster` if the user takes the shares in a token issue.
        weekly_cap_wei: The weekly limit on refilling the services' gas; None turns refills off.
    """

    path: Path
    rpc_url: str = field(repr=False)
    chain_id: int
    platform: str | None
    reporters: tuple[str, ...]
    account: str
    own_cluster: ClusterFile | None
    listed: GpuSet | None
    manifest: Path
    sales: tuple[Sale, ...]
    services: Mapping[str, Mapping[str, str]] = field(repr=False)
    weekly_cap_wei: int | None
    public_urls: Mapping[str, str]
    stablecoin: Address | None
    roles: Mapping[str, Address]
    notify: Notify | None = None
    owned: ClusterFile | None = None

    @property
    def describes_cluster(self) -> bool:
        return bool(self.own_cluster or self.owned)

    @property
    def cluster(self) -> ClusterFile:
        cluster = self.own_cluster or self.owned
        assert cluster is not None
        return cluster

    @property
    def gpus(self) -> GpuSet:
        assert self.listed is not None
        return self.listed

    @property
    def replaced_manifests(self) -> Path:
        """The folder of earlier GPU manifests. Each stays in force until its successor's notice
        period ends, so a reporter that starts in that time still needs it."""
        return self.data / "manifests"

    @property
    def is_node(self) -> bool:
        return self.account == NODE_ACCOUNT and self.services.keys() - {"access"} == {"agent"}

    @property
    def platform_file(self) -> str | None:
        """The URL of `platform.json`, if the user joined a platform by that URL; otherwise None."""
        url = self.platform or ""
        return url if "://" in url and url.endswith(PLATFORM_FILE_PATH) else None

    def directory(self, platform: Platform) -> Directory:
        return Directory(platform.client, platform.oracle.address, self.platform_file)

    @property
    def keys(self) -> Path:
        return self.path.with_name("keys")

    @property
    def data(self) -> Path:
        return self.path.with_name("var")

    @property
    def fleet(self) -> Path:
        return self.data / "fleet.json"

    @property
    def signers(self) -> list[str]:
        """The names of the keys that `serve` needs."""
        names = self.services_with("keystore")
        return [*names, "gas"] if self.weekly_cap_wei else names

    def services_with(self, setting: str) -> list[str]:
        """List the machine's services that have a setting, such as a key or a database."""
        return [name for name in self.services if setting in SERVICES[name].settings.model_fields]

    @property
    def records(self) -> Path:
        """The folder from which services read the deployment record."""
        if self.platform is None or "://" in self.platform:
            return self.path.parent / deployments.DIRECTORY
        return self.path.parent / Path(self.platform).expanduser()

    @property
    def connection(self) -> Connection:
        is_published = self.platform is not None and "://" in self.platform
        records = self.platform if is_published else self.records
        account = self.account
        if account.endswith(".json"):
            account = str(self.path.parent / account)
        return Connection(
            urls=node_urls(self.rpc_url),
            chain_id=self.chain_id,
            deployments=str(records),
            account=account,
        )


def read(path: Path) -> Config:
    """Parse `rackstream.toml`. Raises InvalidInput with all problems, or ConfigurationError if the
    file is missing."""
    if not exists(path):
        raise ConfigurationError(
            f"there is no {path}: `rackstream init` writes it", value=str(path)
        )
    document = read_table(path)
    problems = Problems()
    folder = path.resolve().parent
    check = problems.check
    check_keys(document, {*_TOP_KEYS, *SERVICES}, path.name, problems.add)
    rpc_url = check(_node, document)
    chain_id = check(_chain_id, document)
    platform = check(_platform, document, folder)
    account = check(text_in, document, "account")
    reporters = check(_reporters, document)
    cluster, gpus, manifest = _cluster(document, folder, problems)
    public_urls = check(_public_urls, document, chain_id) or {}
    stablecoin = check(parse_address, document.get("stablecoin"), "stablecoin")
    roles = _roles(document, problems)
    sales = _sales(document.get("sell", []), folder, problems)
    services = {name: _settings(document, name, problems) for name in SERVICES if name in document}
    if "gateway" in services and not document.get("sell"):
        problems.add(
            InvalidInput(
                "[gateway] has nothing to sell: add a [[sell]] section, or remove [gateway]"
            )
        )
    if "access" in services:
        check(_require_hook, document)
    weekly_cap_wei = check(_weekly_cap, document) if "gas" in document else None
    notify = check(_notify, document.get("notify"))
    problems.raise_any(str(path))
    assert rpc_url and chain_id and account  # noqa: PT018
    return Config(
        path=folder / path.name,
        rpc_url=rpc_url,
        chain_id=chain_id,
        platform=None if platform == OWN_PLATFORM else platform,
        reporters=reporters or (),
        account=account,
        own_cluster=None if cluster and cluster.owned else cluster,
        owned=cluster if cluster and cluster.owned else None,
        listed=gpus,
        manifest=manifest or folder / "gpus.json",
        sales=sales,
        services=services,
        weekly_cap_wei=weekly_cap_wei,
        public_urls=public_urls,
        stablecoin=stablecoin,
        roles=roles,
        notify=notify,
    )


def variable_of(service: str, setting: str) -> str:
    settings = SERVICES[service].settings
    known = settings.model_fields.get(setting)
    if known is not None and isinstance(known.validation_alias, AliasChoices):
        return str(known.validation_alias.choices[0])
    return f"{settings.model_config['env_prefix']}{setting}".upper()


def _settings(document: Mapping[str, Any], service: str, problems: Problems) -> dict[str, str]:
    """Parse a service's section. Its keys are in camel case: `creditUsd6` for CREDIT_USD6."""
    table = problems.check(_table, document, service) or {}
    fields = SERVICES[service].settings.model_fields
    known = {to_camel(name): name for name in fields.keys() - _DERIVED}
    allowed = set(known)
    if service in _PUBLIC:
        allowed.add("publicUrl")
    check_keys(table, allowed, f"[{service}]", problems.add)
    if "port" in table and not _is_port(table["port"]):
        problems.add(Malformed(f"port in [{service}]", table["port"], "1 to 65535, without quotes"))
    for key in sorted(table.keys() & known.keys()):
        if key != "port" and fields[known[key]].annotation is int:
            table[key] = problems.check(_whole_number, table[key], f"{key} in [{service}]")
    return {known[key]: _variable_text(value) for key, value in table.items() if key in known}


def _require_hook(document: Mapping[str, Any]) -> None:
    hook = _table(document, "access").get("hook")
    if variable_of("access", "hook") not in os.environ and not (hook and isinstance(hook, str)):
        raise InvalidInput(
            "[access] needs the command that lets lessees in, as one string, such as"
            ' hook = "python -m rackstream.access.ssh_sandbox /srv/leases"'
        )


def _is_port(value: object) -> bool:
    return type(value) is int and 1 <= value <= 65_535


def _variable_text(value: object) -> str:
    """Format a setting as the value of an environment variable."""
    if isinstance(value, list):
        return ",".join(map(str, value))
    return str(value)


def _whole_number(value: object, name: str) -> int:
    try:
        return TypeAdapter(int).validate_python(str(value))
    except ValidationError:
        raise Malformed(name, value, "a whole number, without unit or commas") from None


def _platform(document: Mapping[str, Any], folder: Path) -> str:
    text = text_in(document, "platform")
    is_misspelled = text != OWN_PLATFORM and text.strip().lower() == OWN_PLATFORM
    if is_misspelled and not is_dir(folder / text):
        raise Malformed("platform", text, f'"{OWN_PLATFORM}" in lower case, a URL or a folder')
    return text


def _sales(tables: object, folder: Path, problems: Problems) -> tuple[Sale, ...]:
    if not isinstance(tables, list) or not all(isinstance(table, dict) for table in tables):
        problems.add(
            InvalidInput("`sell` must be a list of tables: write [[sell]], with double brackets")
        )
        return ()
    sales = []
    prices: dict[str, tuple[Price, int | None]] = {}
    slots_by_url: dict[str, int] = {}
    for table in tables:
        sale = _sale(table, folder, problems)
        if sale is None:
            continue
        price = (sale.price, sale.cached_input)
        for model in sale.models:
            first_price = prices.setdefault(model, price)
            if price != first_price:
                problems.add(
                    InvalidInput(
                        f"the model {model!r} has two prices in the [[sell]] sections: keep one"
                    )
                )
        if sale.slots:
            first_slots = slots_by_url.setdefault(sale.url, sale.slots)
            if sale.slots != first_slots:
                host = host_of(sale.url)
                problems.add(
                    InvalidInput(
                        f"the [[sell]] sections for {host} have different values for `slots`: keep"
                        " one"
                    )
                )
        sales.append(sale)
    return tuple(sales)


def _sale(table: dict[str, Any], folder: Path, problems: Problems) -> Sale | None:
    """Parse one `[[sell]]` section. Return None if its URL, models or price are invalid."""
    check = problems.check
    check_keys(table, _SALE_KEYS, "[[sell]]", problems.add)
    url = check(server_url, check(text_in, table, "url"))
    models = check(partial(_texts, is_required=True), table, "models")
    gpus = check(_texts, table, "gpus")
    price = check(Price, check(_dollars, table, "input"), check(_dollars, table, "output"))
    key_file = check(text_in, table, "apiKeyFile") if "apiKeyFile" in table else None
    cached = check(_cached_price, table.get("cachedInput"), price)
    slots = check(parse_slots, table.get("slots"))
    reads_images = check(parse_images, table.get("images"))
    image_tokens = check(parse_image_tokens, table.get("imageTokens"))
    if not (url and models and price):
        return None
    return Sale(
        url=url,
        models=models,
        price=price,
        api_key_file=folder / key_file if key_file else None,
        gpus=gpus or (),
        cached_input=cached,
        slots=slots,
        reads_images=reads_images,
        image_tokens=image_tokens,
    )


def _cached_price(value: object, price: Price) -> int:
    cached = PER_MILLION_TOKENS.parse(value, "cachedInput")
    if cached > price.input:
        raise InvalidInput(
            f"cachedInput is {format_price(cached)}, above the input price of"
            f" {format_price(price.input)}",
            value=cached,
            limit=price.input,
        )
    return cached


def _notify(table: object) -> Notify:
    """Parse `[notify]`. Its errors quote no value, because the URLs are secrets."""
    if not isinstance(table, dict):
        raise InvalidInput("notify must be a section: write [notify]")
    check_keys(table, {"urls", "heartbeat", "accounts", "intervalS"}, "[notify]", refuse)
    urls = table.get("urls", [])
    if not (isinstance(urls, list) and all(isinstance(url, str) for url in urls)):
        raise InvalidInput('urls in [notify] must be a list: write urls = ["URL"]')
    if not (urls or "heartbeat" in table):
        raise InvalidInput("the section [notify] needs the setting `urls` or `heartbeat`")
    interval = _whole_number(table.get("intervalS", 120), "intervalS in [notify]")
    if not 1 <= interval <= 3_600:
        raise Malformed("intervalS in [notify]", interval, "1 to 3600 seconds")
    return Notify(
        destinations=destinations_of(urls),
        heartbeat=parse_heartbeat(table["heartbeat"]) if "heartbeat" in table else None,
        accounts=[parse_address(text, "accounts") for text in _texts(table, "accounts")],
        interval_seconds=interval,
    )


def _weekly_cap(document: Mapping[str, Any]) -> int:
    table = _table(document, "gas")
    check_keys(table, {"weeklyCap"}, "[gas]", refuse)
    millionths = parse_millionths(table.get("weeklyCap"), "weeklyCap")
    if not millionths:
        raise Malformed(
            "weeklyCap", 0, "more than 0 ETH. To turn off automatic gas refills, remove [gas]"
        )
    return millionths * 10**12


def _cluster(
    document: Mapping[str, Any], folder: Path, problems: Problems
) -> tuple[ClusterFile | None, GpuSet | None, Path | None]:
    """Parse `[cluster]` into the cluster's description, its GPUs, and the manifest's path."""
    check = problems.check
    if not document.keys() & {"cluster", "agent", "gateway", "access"}:
        return None, None, None
    if (table := check(_table, document, "cluster")) is None:
        return None, None, None
    if "id" in table:
        check_keys(table, {"id", "gpuManifest"}, "[cluster] with an id", problems.add)
        manifest = check(_manifest, table, folder)
        cluster_id = check(parse_uint, table["id"], "id")
        gpus = check(gpu_manifests.read, manifest, cluster_id)
        return None, gpus, manifest
    cluster = cluster_file.parse(table, folder, problems)
    if cluster is None:
        return None, None, None
    return cluster, cluster.gpus, check(_manifest, table, folder)


def _public_urls(document: Mapping[str, Any], chain_id: int) -> dict[str, str]:
    urls = {}
    for name in _PUBLIC:
        table = document.get(name)
        if isinstance(table, dict) and "publicUrl" in table:
            urls[name] = parse_public_url(table["publicUrl"], chain_id)
    return urls


def _roles(document: Mapping[str, Any], problems: Problems) -> dict[str, Address]:
    """Parse the addresses in `[roles]`, and key them by the field names of `RoleHolders`."""
    table = problems.check(as_table, document.get("roles", {}), "roles") or {}
    check_keys(table, set(map(to_camel, ROLES)), "[roles]", problems.add)
    found = {role: problems.check(parse_address, table.get(to_camel(role)), role) for role in ROLES}
    return {role: holder for role, holder in found.items() if holder}


def _manifest(cluster: Mapping[str, Any], folder: Path) -> Path:
    if forbidden := cluster.keys() & {"offering", "issuer"}:
        key = min(forbidden)
        raise InvalidInput(
            f"the setting `{key}` is not allowed in [cluster]: `rackstream apply` always makes your"
            f" account the issuer, and gives it the shares. Remove {key}",
            value=key,
        )
    return folder / text_in(cluster, "gpuManifest")


def _reporters(document: Mapping[str, Any]) -> tuple[str, ...]:
    is_published = str(document.get("platform")).endswith(PLATFORM_FILE_PATH)
    is_required = "cluster" in document and "reporter" not in document and not is_published
    urls = _texts(document, "reporters", is_required=is_required)
    if not all(url.startswith(("http://", "https://")) for url in urls):
        raise InvalidInput(
            "each URL in the setting `reporters` must begin with http:// or https://"
        )
    return urls


def _node(document: Mapping[str, Any]) -> str:
    text = text_in(document, "rpcUrl")
    try:
        node_urls(text)
    except ConfigurationError as error:
        raise InvalidInput(f"rpcUrl: {error.message}") from None
    return text


def _chain_id(document: Mapping[str, Any]) -> int:
    if not (chain_id := parse_uint(document.get("chainId"), "chainId")):
        raise Malformed("chainId", chain_id, "1 or more")
    return chain_id


def _dollars(table: Mapping[str, Any], key: str) -> int:
    return PER_MILLION_TOKENS.parse(table.get(key), key)


def _table(document: Mapping[str, Any], key: str) -> dict[str, Any]:
    return as_table(document.get(key), key, f"a section, [{key}]")


def _texts(table: Mapping[str, Any], key: str, *, is_required: bool = False) -> tuple[str, ...]:
    value = table.get(key, [])
    is_list = isinstance(value, list) and all(isinstance(text, str) for text in value)
    if not is_list or (is_required and not value):
        raise Malformed(key, value, "a list of one or more strings")
    return tuple(value)
