"""Defines the settings of `rackstream web`."""

from typing import Annotated, Any, Self

from pydantic import BeforeValidator, DirectoryPath, Field, FilePath, model_validator
from pydantic_settings import NoDecode

from rackstream.base.settings.common import (
    DatabaseUrl,
    DirectorySettings,
    FinalitySettings,
    NodeUrls,
    Origins,
    comma_separated,
    variables,
)

_PublicUrl = Annotated[str, Field(pattern=r"^https?://[\w.:\[\]-]+([/?#]\S*)?$")]
"""A URL that pages show to visitors. It therefore must not contain a password."""


class WebSettings(DirectorySettings, FinalitySettings):
    """Serves the web pages and REST API for clusters and portfolios.

    It only reads the chain and needs no key. With a database, it also shows history.
    """

    model_config = variables("RACKSTREAM_WEB_")

    host: str = "127.0.0.1"
    """Address to listen on."""

    port: int = Field(8_500, ge=0, le=65_535)
    """The port to listen on. With 0, the server picks a free port and logs it."""

    cache_ms: int = Field(3_000, ge=0, le=60_000)
    """The time for which the chain's state is cached, in milliseconds. Visitors share the cache."""

    rates: Annotated[tuple[FilePath, ...], NoDecode, BeforeValidator(comma_separated)] = ()
    """Files of daily exchange rates, separated by commas, for amounts in other currencies. They are
    read again when they change. Default: dollars only.
    """

    max_streams: int = Field(200, ge=0, le=100_000)
    """The maximum number of event streams that can be open at once. 0 disables them."""

    cors_origins: Origins = Field(default=(), max_length=100)
    """Web pages that can use the API from a browser (CORS): origins such as https://app.example,
    separated by commas, or * for all pages. Default: none.
    """

    database_url: DatabaseUrl | None = None
    """URL of a PostgreSQL database, `postgresql://…`, that stores the history of clusters and
    holders. No other service may use this database. Default: the pages show no history."""

    reporters: NodeUrls = Field((), max_length=8)
    """URLs of reporters, separated by commas. The pages ask them which of an operator's machines
    send samples. Default: the pages do not list machines."""

    documents_dir: DirectoryPath | None = None
    """Folder with prospectuses. Put each cluster's documents in a subfolder named after the
    cluster's id. A file is served only if its hash is on chain. Default: the pages show only the
    hashes."""

    gateway_url: _PublicUrl | None = None
    """URL of the gateway for the chat, API keys and receipts. This server and the visitors'
    browsers must both reach it. The gateway's CORS_ORIGINS must include this site. Default: the
    gateway that PLATFORM_URL lists for the oldest live cluster, or else no chat."""

    kyc_url: _PublicUrl | None = None
    """URL of a KYC provider's page where investors apply. Used only if ADMISSIONS_URL is not
    set."""

    admissions_url: str | None = Field(None, pattern=r"^https?://\S+$")
    """URL of the service `rackstream admissions`. This server forwards applications there. That
    service's ORIGINS setting must include this site. Default: visitors cannot apply here."""

    paymaster_url: str | None = Field(None, pattern=r"^https?://\S+$", repr=False)
    """URL of a paymaster (ERC-7677) that pays admitted wallets' network fees. The URL stays secret.
    Requires DATABASE_URL, where spent fees are recorded. Default: wallets pay their own fees."""

    paymaster_context: dict[str, Any] = Field(default={})
    """A JSON object that the paymaster gets with each request, such as the id of a policy."""

    paymaster_wallet_gwei: int = Field(1_000_000, ge=1, le=10**15)
    """Maximum fees paid for one wallet within 24 hours, in gwei (1,000,000 gwei = 0.001 ether)."""

    paymaster_day_gwei: int = Field(50_000_000, ge=1, le=10**15)
    """The maximum total of the fees paid for all wallets within 24 hours, in gwei."""

    wallet_rpc_url: _PublicUrl | None = None
    """URL of a public RPC node, which visitors' wallets get when they add the chain. Default: a
    known test network's public node. On the local chain, the default is the first RPC_URL, provided
    that it points to this machine."""

    log_level: str = Field("info", pattern="^(debug|info|warning|error)$")
    """The log level: `debug`, `info`, `warning` or `error`."""

    @model_validator(mode="after")
    def _require_budgets(self) -> Self:
        if self.paymaster_url and not self.database_url:
            raise ValueError(f"{self.prefix}PAYMASTER_URL needs {self.prefix}DATABASE_URL")
        return self
