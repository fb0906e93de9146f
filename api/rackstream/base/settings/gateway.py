"""Defines the settings of `rackstream gateway`."""

from pathlib import Path
from typing import Annotated, Any, Final, Literal, Self

from pydantic import Field, field_validator, model_validator
from pydantic_settings import NoDecode

from rackstream.base.settings.common import BookkeepingSettings, Origins, comma_separated, variables
from rackstream.domain.errors import Malformed
from rackstream.domain.signing.codec import parse_address
from rackstream.domain.types import Address

_ETHER_CHAINS: Final = frozenset({1, 10, 8_453, 42_161})
"""The chain ids of Ethereum, Optimism, Base and Arbitrum, where gas costs real ether."""

_ETHER_USD: Final = 5_000
"""The assumed price of ether in dollars. It is high on purpose."""


class GatewaySettings(BookkeepingSettings):
    """Sells inference: checks and collects payments, and forwards requests to model servers.

    It needs the key of the account to which vouchers are made out. This account signs receipts and
    pays for transactions.
    """

    model_config = variables("RACKSTREAM_GATEWAY_")

    PUBLIC_POLL_MS = 5_000

    fleet: Path
    """File with prices and model servers, written by `rackstream model quote`. Changes apply
    without a restart."""

    refused_payers: Path | None = None
    """File with the addresses of payers that the gateway does not serve, one on each line. Changes
    apply without a restart."""

    data_dir: Path = Path("var/gateway")
    """Data folder of the PostgreSQL server that the gateway starts. Do not share it."""

    port: int = Field(8_000, ge=0, le=65_535)
    """The port to listen on. With 0, the gateway picks a free port and logs it."""

    peer_url: str | None = Field(None, pattern=r"^https?://[^/@?#\s]+$")
    """Set this to run one gateway as several processes, with the same key and DATABASE_URL. It is
    the URL at which the other processes reach this one, such as http://10.0.0.5:8000."""

    collect_s: float = Field(30.0, gt=0, le=86_400)
    """The minimum time between two collections of vouchers, in seconds."""

    coin_usd: int | None = Field(None, ge=0, le=10**7)
    """Dollar price of the chain's coin, used to decide whether a payment is worth its gas; 0
    ignores gas. Default: 5,000 on Ethereum, Optimism, Base and Arbitrum, else 0."""

    collect_least_usd6: int = Field(1, ge=1, le=10**12)
    """Smallest amount that the gateway collects on chain, in 10⁻⁶ dollars. If this is not set, the
    gateway waits until the amount is 20 times the gas cost of collecting it."""

    collect_within_s: int = Field(86_400, ge=1, le=30 * 86_400)
    """Seconds after which charges below the minimum are collected anyway, if they cover their gas.
    They are collected earlier if their session key or lock is about to expire."""

    x402_least_usd6: int | None = Field(None, ge=0, le=10**12)
    """Minimum price of a request that can be paid by x402, in 10⁻⁶ dollars. Default: the gas cost
    of settling such a payment."""

    credit_usd6: int = Field(10_000_000, ge=1, le=10**15)
    """The most that one payer may owe beyond their locked funds, in 10⁻⁶ dollars. The gateway could
    lose this amount, because another gateway could collect the payer's balance first. The gateway
    collects as soon as a payer owes half of it."""

    lock_above_usd6: int | None = Field(None, ge=0, le=10**15)
    """The most that a session key may owe without locked funds, in 10⁻⁶ dollars. Above this, the
    gateway asks the customer to lock part of their balance, and pays the lock's gas. Must be less
    than CREDIT_USD6. Default: a tenth of that. 0 turns locks off."""

    @property
    def unlocked_usd6(self) -> int:
        """The value of `lock_above_usd6`, or its default."""
        return self.credit_usd6 // 10 if self.lock_above_usd6 is None else self.lock_above_usd6

    default_max_tokens: int = Field(1_024, ge=1, le=131_072)
    """Token limit for the answer if the request sets no limit. It applies only if you set it
    explicitly. Otherwise an answer can have 16,384 tokens or more, but cost at most a dollar."""

    @property
    def fixed_max_tokens(self) -> int | None:
        """The value of `default_max_tokens` if the operator has set it, otherwise None."""
        is_set = "default_max_tokens" in self.model_fields_set
        return self.default_max_tokens if is_set else None

    payees: Annotated[tuple[Address, ...], NoDecode] = Field(default=(), max_length=1_000)
    """Extra recipients of x402 payments, separated by commas. The gateway settles payments to these
    accounts and pays the gas, as it does for its own clusters."""

    least_facilitated_usd6: int = Field(10_000, ge=1, le=10**12)
    """Minimum amount of an x402 payment to one of the PAYEES, in 10⁻⁶ dollars."""

    refund_day_usd6: int = Field(10_000_000, ge=0, le=10**15)
    """The most that the gateway refunds per day from its own balance, in 10⁻⁶ dollars. If somebody
    else settles an x402 payment, the gateway owes the payer the unused part. Refunds above the
    limit wait for a later day, or for a higher limit."""

    settle_s: float = Field(20.0, gt=0, le=600)
    """How long a request waits for its x402 payment to be mined, in seconds. A payment that is
    mined later is credited to the payer's balance."""

    connect_s: float = Field(3.0, gt=0, le=60)
    """Timeout for connecting to a model server, in seconds. Health checks wait at least as long."""

    first_byte_s: float = Field(120.0, gt=0, le=3_600)
    """Timeout for the first byte of a model server's answer, in seconds. The timeout does not apply
    while the server is sending output for other requests, or its token counters rise."""

    idle_s: float = Field(60.0, gt=0, le=3_600)
    """Timeout between two parts of a model server's answer, in seconds."""

    when_full: Literal["queue", "reject"] = "queue"
    """The fate of a paid request while all its servers are full. `queue`: it waits. `reject`:
    it gets status 429 at once, so that a router such as OpenRouter can try another provider."""

    queue_length: int = Field(256, ge=0, le=10_000)
    """The maximum number of paid requests that may wait for a model server. 0 disables the
    queue."""

    queue_s: float = Field(300.0, gt=0, le=540)
    """The maximum time that a request waits in the queue for a model server, in seconds. It waits
    as long for credit, but at most 120 seconds."""

    body_budget_mib: int = Field(1_024, ge=128, le=1_048_576)
    """The total size of the requests that one process holds at once, in MiB. Further requests get
    status 503. The process needs several times as much memory: see "Memory" in the gateway's
    guide."""

    patience_s: float = Field(30.0, gt=0, le=600)
    """Timeout for customers to send a request or read an answer, in seconds."""

    unpaid_per_second: int = Field(50, ge=0, le=1_000_000)
    """Maximum unpaid requests per second from one IP address. A burst can have ten times as many.
    0: no limit."""

    publish_sales: bool | None = None
    """Whether anybody may read the requests, tokens and dollars of each day and model. Default:
    only on a local chain."""

    cors_origins: Origins = Field(default=(), max_length=100)
    """Web pages that can use this gateway from a browser (CORS): origins such as
    https://app.example, separated by commas, or * for all pages. Default: none.
    """

    @property
    def coin_price_usd(self) -> int:
        """The price of the chain's coin in dollars, or 0 if the cost of gas is ignored."""
        if self.coin_usd is not None:
            return self.coin_usd
        return _ETHER_USD if self.chain_id in _ETHER_CHAINS else 0

    @property
    def fixed_collect_least_usd6(self) -> int | None:
        """The value of `collect_least_usd6` if the operator has set it, otherwise None."""
        is_set = "collect_least_usd6" in self.model_fields_set
        return self.collect_least_usd6 if is_set else None

    @model_validator(mode="after")
    def _lock_before_credit_ends(self) -> Self:
        if self.unlocked_usd6 >= self.credit_usd6:
            raise ValueError(
                f"the setting LOCK_ABOVE_USD6 ({self.lock_above_usd6}) must be less than"
                f" CREDIT_USD6 ({self.credit_usd6})"
            )
        return self

    @model_validator(mode="after")
    def _peers_share_a_database(self) -> Self:
        if self.peer_url is not None and self.database_url is None:
            raise ValueError(
                "the setting PEER_URL needs DATABASE_URL, the database that all gateway"
                " processes share"
            )
        return self

    @field_validator("payees", mode="before")
    @classmethod
    def _accounts(cls, value: Any) -> Any:
        try:
            return tuple(parse_address(part, "payees") for part in comma_separated(value))
        except Malformed as error:
            raise ValueError(error.message) from None
