"""Defines the settings that several services share, and the function that loads settings."""

import re
from enum import StrEnum
from pathlib import Path
from typing import Annotated, Any, ClassVar, Final

from pydantic import (
    AfterValidator,
    AliasChoices,
    AliasGenerator,
    BeforeValidator,
    Field,
    SecretStr,
    ValidationError,
)
from pydantic_settings import BaseSettings, NoDecode, SettingsConfigDict

from rackstream.base.keys import open_key
from rackstream.base.settings.database_url import parse_database_url
from rackstream.domain.errors import ConfigurationError, InvalidInput, Malformed
from rackstream.domain.signing.codec import parse_address, parse_uint
from rackstream.domain.signing.signatures import Signer
from rackstream.domain.types import LOCAL_CHAIN_ID, UINT32_MAX, UINT64_MAX, Address, Epoch

_ORIGIN: Final = re.compile(r"[a-z][a-z0-9+.-]*://[^/?#@\sA-Z]+")

_SHARED: Final = {
    "chain_id": "CHAIN_ID",
    "clock": "CLOCK",
    "deployments_dir": "DEPLOYMENTS_DIR",
    "oracle": "ORACLE",
    "platform_url": "PLATFORM_URL",
    "rpc_url": "RPC_URL",
    "rpc_urls": "RPC_URL",
}
"""The variables that can be set once for all services on a machine, by field."""


class ClockKind(StrEnum):
    SYSTEM = "system"
    CHAIN = "chain"


def variables(prefix: str) -> SettingsConfigDict:
    """Configure a service's settings to be read from the variables that start with `prefix`."""

    def names(field: str) -> AliasChoices:
        if field not in _SHARED:
            return AliasChoices(f"{prefix}{field.upper()}")
        # The service's own variable takes precedence.
        return AliasChoices(f"{prefix}{_SHARED[field]}", f"RACKSTREAM_{_SHARED[field]}")

    return SettingsConfigDict(
        env_prefix=prefix, alias_generator=AliasGenerator(validation_alias=names)
    )


def _account(value: object) -> Address:
    try:
        return parse_address(value, "address")
    except Malformed as error:
        raise ValueError(error.message) from None


def comma_separated(value: Any) -> tuple[str, ...]:
    """Split a setting at its commas, unless it is a list already, and drop the empty parts."""
    parts = value.split(",") if isinstance(value, str) else value
    return tuple(filter(None, (str(part).strip() for part in parts)))


def _nodes(value: Any) -> Any:
    urls = comma_separated(value)
    for number, url in enumerate(urls, start=1):
        # The error does not contain the URL, because its path is often an API key.
        if not url.startswith(("http://", "https://")):
            raise ValueError(f"entry {number} is not an http or https URL")
    return urls


def _folder(value: object) -> object:
    if isinstance(value, str) and "://" in value:
        raise ValueError(
            "expected a folder, not a URL: download the deployment record yourself. Save it in a"
            " folder as <chain id>.json"
        )
    return value


def _origins(value: Any) -> Any:
    origins = comma_separated(value)
    for origin in origins:
        if origin != "*" and not _ORIGIN.fullmatch(origin):
            raise ValueError(
                f"{origin!r} is not an origin such as https://app.example:8443: write it in lower"
                f" case, without a path or a slash at the end"
            )
    return origins


def _switch_overs(value: Any) -> Any:
    if not isinstance(value, str):
        return value
    epochs: dict[int, Epoch] = {}
    for part in comma_separated(value):
        version, _, epoch = part.partition("=")
        try:
            number = parse_uint(version.strip(), "version", UINT32_MAX)
            first = Epoch(parse_uint(epoch.strip(), "epoch", UINT32_MAX))
        except InvalidInput as error:
            raise ValueError(
                f"{part} does not have the form version=epoch: {error.message}"
            ) from None
        if number in epochs:
            raise ValueError(f"the list contains version {number} twice")
        epochs[number] = first
    return epochs


NodeUrls = Annotated[tuple[str, ...], NoDecode, BeforeValidator(_nodes)]
"""A list of URLs, separated by commas."""

Origins = Annotated[tuple[str, ...], NoDecode, BeforeValidator(_origins)]
"""A list of web origins, separated by commas."""

RecordFolder = Annotated[Path, BeforeValidator(_folder)]
"""Folder of the deployment records."""

SwitchOvers = Annotated[dict[int, Epoch], NoDecode, BeforeValidator(_switch_overs)]
"""The epoch from which each version of the rules applies, as comma-separated `version=epoch`."""

DatabaseUrl = Annotated[str, AfterValidator(parse_database_url)]
Account = Annotated[Address, BeforeValidator(_account)]


class ServiceEnvironment(BaseSettings):
    """Settings of a service. `--help` shows the docstrings of its class and fields."""

    model_config = SettingsConfigDict(
        frozen=True,
        extra="ignore",
        populate_by_name=True,
        use_attribute_docstrings=True,
        defer_build=True,
    )

    @property
    def prefix(self) -> str:
        """The prefix of this service's environment variables."""
        return self.model_config["env_prefix"]


class ChainSettings(ServiceEnvironment):
    """Settings of a program that reads the deployed contracts."""

    chain_id: int = Field(ge=1, le=UINT64_MAX)
    """The chain's id."""

    rpc_urls: NodeUrls = Field(("http://127.0.0.1:8545",), min_length=1, max_length=8)
    """URLs of the chain's nodes, separated by commas. The first that works is used."""

    deployments_dir: RecordFolder = Path("deployments")
    """Folder with the deployment record `<chain id>.json`."""


class FollowerSettings(ChainSettings):
    """Settings of a service that keeps running and follows the chain."""

    rpc_urls: NodeUrls = Field(min_length=1, max_length=8)
    """URLs of the chain's nodes, separated by commas. The first that works is used."""

    clock: ClockKind = ClockKind.SYSTEM
    """The clock to use: `system` (this machine's time) or `chain` (the newest block's time)."""

    @property
    def uses_chain_clock(self) -> bool:
        return self.clock is ClockKind.CHAIN


class DirectorySettings(ServiceEnvironment):
    """Settings of a service that needs the reporters' URLs."""

    platform_url: str | None = Field(None, pattern=r"^https?://\S+$")
    """The platform's URL, such as https://invest.example. The service looks up the reporters' URLs
    there, unless its own settings list them."""


class KeySettings(ServiceEnvironment):
    """The source of a service's private key."""

    key: SecretStr | None = None
    """The private key in hex; accepted on the local chain only."""

    keystore: Path | None = None
    """The encrypted keystore file (JSON) with the private key."""

    keystore_password_file: Path | None = None
    """A file with the keystore's password."""

    def signer(self, chain_id: int) -> Signer:
        """Load the private key for signing on this chain.

        Raises KeyRefused unless exactly one key is set and it can be read. An unencrypted key or a
        publicly known test key is accepted only on the local chain.
        """
        return open_key(self.key, self.keystore, self.keystore_password_file, chain_id)


class ServiceSettings(FollowerSettings, KeySettings):
    """Settings of a server that sends transactions and has a database."""

    data_dir: Path

    host: str = "127.0.0.1"
    """Address to listen on."""

    port: int

    database_url: DatabaseUrl | None = None
    """URL of a PostgreSQL database for this service alone, `postgresql://…`. If you use a pooler,
    set it to session mode. By default, the service starts PostgreSQL in its own data folder."""

    poll_ms: int = Field(500, ge=10, le=60_000)
    """Milliseconds between two requests for new blocks. On a public chain the default is several
    seconds instead, because providers bill each request."""

    PUBLIC_POLL_MS: ClassVar[int] = 15_000

    max_fee_gwei: int = Field(200, ge=1, le=100_000)
    """Highest fee offered per gas, in gwei. While the chain asks for more, transactions wait."""

    log_level: str = Field("info", pattern="^(debug|info|warning|error)$")
    """The lowest level to log: `debug`, `info`, `warning` or `error`."""

    @property
    def max_fee_per_gas(self) -> int:
        return self.max_fee_gwei * 10**9

    @property
    def poll_seconds(self) -> float:
        is_given = self.chain_id == LOCAL_CHAIN_ID or "poll_ms" in self.model_fields_set
        return (self.poll_ms if is_given else self.PUBLIC_POLL_MS) / 1_000


class FinalitySettings(FollowerSettings):
    """Settings of a service that reads only final blocks."""

    confirmations: int | None = Field(None, ge=0, le=1_000)
    """Blocks to wait until a transaction counts as final. Default: 0 on the local chain; elsewhere,
    24 seconds' worth of blocks, but at least 12."""

    @property
    def depth(self) -> int | None:
        """The number of confirmations to wait for. None means: derive it from the block time."""
        if self.confirmations is None and self.chain_id == LOCAL_CHAIN_ID:
            return 0
        return self.confirmations


class BookkeepingSettings(ServiceSettings, FinalitySettings):
    """Settings of a server that stores the content of final blocks in its database."""


def load[Settings: BaseSettings](settings: type[Settings], **given: Any) -> Settings:
    """Load a service's settings from the environment. Values in `given` take precedence.

    Raises ConfigurationError, which names every missing or invalid variable, but not its value.
    """
    try:
        return settings(**given)
    except ValidationError as error:
        prefix = str(settings.model_config.get("env_prefix", ""))
        problems = []
        for found in error.errors(include_url=False, include_input=False, include_context=False):
            name = ".".join(map(str, found["loc"]))
            variable = name if name.startswith("RACKSTREAM_") else f"{prefix}{name}".upper()
            message = found["msg"].removeprefix("Value error, ")
            if found["type"] == "missing":
                problems.append(f"{variable} is not set")
            else:
                problems.append(f"{variable}: {message}" if found["loc"] else message)
        raise ConfigurationError("; ".join(problems), value=problems) from None
