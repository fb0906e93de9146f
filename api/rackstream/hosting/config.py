"""Reads `rackstream.toml`. `scaffold.py` writes it, and docs/live.md describes it."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, NamedTuple

from pydantic import AliasChoices
from pydantic.alias_generators import to_camel

from rackstream.chain import deployments
from rackstream.config_files import Problems, as_table, check_keys, read_table, refuse, text_in
from rackstream.domain.amounts import parse_amount
from rackstream.domain.payments.prices import Price
from rackstream.domain.signing.codec import parse_uint
from rackstream.domain.telemetry.gpu_set import GpuSet
from rackstream.errors import ConfigurationError, InvalidInput, Malformed
from rackstream.features.clusters import cluster_file
from rackstream.features.clusters.cluster_file import ClusterFile
from rackstream.features.payments.fleet_file import server_url
from rackstream.kit.cli.connection import Connection, node_urls
from rackstream.settings import (
    AgentSettings,
    GatewaySettings,
    KeeperSettings,
    OracleSettings,
    ServiceEnvironment,
    WebSettings,
)

OWN_PLATFORM: Final = "own"


class ServiceKind(NamedTuple):
    """`module` is its name in `rackstream NAME`."""

    module: str
    settings: type[ServiceEnvironment]


SERVICES: Final = {
    "reporter": ServiceKind("oracle", OracleSettings),
    "agent": ServiceKind("agent", AgentSettings),
    "gateway": ServiceKind("gateway", GatewaySettings),
    "keeper": ServiceKind("keeper", KeeperSettings),
    "web": ServiceKind("web", WebSettings),
}
"""The services by the name of their section."""

_TOP_KEYS: Final = {"rpcUrl", "chainId", "platform", "reporters", "account", "cluster", "sell"}
_SALE_KEYS: Final = {"url", "models", "input", "output", "apiKeyFile", "gpus"}

_DERIVED: Final = {
    "chain_id", "rpc_url", "rpc_urls", "deployments_dir", "oracle", "cluster_id", "fleet", "key",
    "keystore", "keystore_password_file", "reporters",
}  # fmt: skip
"""Settings that follow from the rest of the file. A section cannot contradict it."""


@dataclass(frozen=True)
class Sale:
    """Models of one server, with their price in 10⁻⁶ dollars per million tokens."""

    url: str = field(repr=False)
    models: tuple[str, ...]
    price: Price
    api_key_file: Path | None
    gpus: tuple[str, ...]


@dataclass(frozen=True)
class Config:
    """The file's content. `platform` is the URL or folder of another party's deployment record, or
    None for one's own. `services` has the settings of each service to run, by their field.
    `weekly_cap_wei` limits the refills of gas; None if there are none."""

    path: Path
    rpc_url: str = field(repr=False)
    chain_id: int
    platform: str | None
    reporters: tuple[str, ...]
    account: str
    cluster: ClusterFile
    manifest: Path
    sales: tuple[Sale, ...]
    services: Mapping[str, Mapping[str, str]] = field(repr=False)
    weekly_cap_wei: int | None

    @property
    def gpus(self) -> GpuSet:
        assert self.cluster.gpus is not None
        return self.cluster.gpus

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
        names = [name for name in self.services if name != "web"]
        return [*names, "gas"] if self.weekly_cap_wei else names

    @property
    def records(self) -> Path:
        """The folder from which services read the deployment record."""
        if self.platform is None or "://" in self.platform:
            return self.path.parent / deployments.DIRECTORY
        return self.path.parent / Path(self.platform).expanduser()

    @property
    def connection(self) -> Connection:
        is_published = self.platform is not None and "://" in self.platform
        is_file = self.account.endswith(".json")
        return Connection(
            node_urls(self.rpc_url),
            self.chain_id,
            str(self.platform if is_published else self.records),
            str(self.path.parent / self.account) if is_file else self.account,
        )


def read(path: Path) -> Config:
    """Raises InvalidInput with all problems, or ConfigurationError if there is no file."""
    if not path.exists():
        raise ConfigurationError(
            f"there is no {path}: `rackstream init` writes it", value=str(path)
        )
    document, problems, folder = read_table(path), Problems(), path.resolve().parent
    check = problems.check
    check_keys(document, {*_TOP_KEYS, *SERVICES, "gas"}, path.name, problems.add)
    rpc_url, chain_id = check(_node, document), check(_chain_id, document)
    platform, account = check(text_in, document, "platform"), check(text_in, document, "account")
    reporters = check(_reporters, document)
    table = check(_table, document, "cluster")
    cluster = None if table is None else cluster_file.parse(table, folder, problems)
    manifest = check(_manifest, table, folder) if cluster else None
    sales = _sales(document.get("sell", []), folder, problems)
    services = {name: _settings(document, name, problems) for name in SERVICES if name in document}
    if "gateway" in services and not document.get("sell"):
        problems.add(InvalidInput("[gateway] has nothing to sell: add a [[sell]], or remove it"))
    weekly_cap_wei = check(_weekly_cap, document) if "gas" in document else None
    problems.raise_any(str(path))
    assert rpc_url and chain_id and account and cluster and manifest  # noqa: PT018
    return Config(
        folder / path.name,
        rpc_url,
        chain_id,
        None if platform == OWN_PLATFORM else platform,
        reporters or (),
        account,
        cluster,
        manifest,
        sales,
        services,
        weekly_cap_wei,
    )


def variable_of(service: str, setting: str) -> str:
    """The service's own environment variable for a field of its settings."""
    settings = SERVICES[service].settings
    known = settings.model_fields.get(setting)
    if known is not None and isinstance(known.validation_alias, AliasChoices):
        return str(known.validation_alias.choices[0])
    return f"{settings.model_config['env_prefix']}{setting}".upper()


def _settings(document: Mapping[str, Any], service: str, problems: Problems) -> dict[str, str]:
    """A service's section: its settings in camel case, as `creditUsd6` for CREDIT_USD6."""
    table = problems.check(_table, document, service) or {}
    names = SERVICES[service].settings.model_fields.keys() - _DERIVED
    known = {to_camel(name): name for name in names}
    check_keys(table, known, f"[{service}]", problems.add)
    if "port" in table and not (type(table["port"]) is int and 1 <= table["port"] <= 65_535):
        problems.add(Malformed(f"port in [{service}]", table["port"], "1 to 65535"))
    return {
        known[key]: ",".join(map(str, value)) if isinstance(value, list) else str(value)
        for key, value in table.items()
        if key in known
    }


def _sales(tables: object, folder: Path, problems: Problems) -> tuple[Sale, ...]:
    if not isinstance(tables, list) or not all(isinstance(table, dict) for table in tables):
        problems.add(InvalidInput("sell must be a list of tables: write [[sell]]"))
        return ()
    check, sales = problems.check, []
    prices: dict[str, Price] = {}
    for table in tables:
        check_keys(table, _SALE_KEYS, "[[sell]]", problems.add)
        url = check(server_url, check(text_in, table, "url"))
        models, gpus = check(_texts, table, "models", True), check(_texts, table, "gpus", False)
        price = check(Price, check(_dollars, table, "input"), check(_dollars, table, "output"))
        key_file = check(text_in, table, "apiKeyFile") if "apiKeyFile" in table else None
        if not (url and models and price):
            continue
        for model in models:
            if prices.setdefault(model, price) != price:
                problems.add(InvalidInput(f"the model {model!r} has two prices: keep one"))
        sales.append(Sale(url, models, price, folder / key_file if key_file else None, gpus or ()))
    return tuple(sales)


def _weekly_cap(document: Mapping[str, Any]) -> int:
    check_keys(table := _table(document, "gas"), {"weeklyCap"}, "[gas]", refuse)
    if not (millionths := parse_amount(table.get("weeklyCap"), "weeklyCap")):
        raise Malformed("weeklyCap", 0, "more than 0 coins. For no refills, remove [gas]")
    return millionths * 10**12


def _manifest(cluster: Mapping[str, Any], folder: Path) -> Path:
    for key in sorted(cluster.keys() & {"offering", "issuer"}):
        raise InvalidInput(
            f"[cluster] cannot have {key} here: your account is the issuer, and gets the shares",
            value=key,
        )
    return folder / text_in(cluster, "gpuManifest")


def _reporters(document: Mapping[str, Any]) -> tuple[str, ...]:
    urls = _texts(document, "reporters", "reporter" not in document)
    if not all(url.startswith(("http://", "https://")) for url in urls):
        raise InvalidInput("each of reporters must begin with http:// or https://")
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
    return parse_amount(table.get(key), key)


def _table(document: Mapping[str, Any], key: str) -> dict[str, Any]:
    return as_table(document.get(key), key, f"a section, [{key}]")


def _texts(table: Mapping[str, Any], key: str, is_required: bool) -> tuple[str, ...]:
    value = table.get(key, [])
    is_list = isinstance(value, list) and all(isinstance(text, str) for text in value)
    if not is_list or (is_required and not value):
        raise Malformed(key, value, "a list of one or more texts")
    return tuple(value)
