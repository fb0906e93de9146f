"""A paying client that needs only a gateway's URL and an API key.

    client = Client("https://gateway.example", "rk_…", limit_usd="1.50")
    print(client.ask("What is a rack?").text)

1. The gateway answers an unpaid request with its terms: chain, contract, gateway and stablecoin.
2. The client checks that the gateway knows the key, and opens a voucher channel with these terms.
   The terms stay fixed for the client's life.
3. The client signs vouchers with the API key. The key itself never leaves this process.

False terms cannot harm the payer: the key works for one contract and gateway only (see the README).
"""

import asyncio
import threading
from collections.abc import Iterator
from dataclasses import dataclass, field
from decimal import Decimal
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, Self

import httpx

from rackstream.base.http.body_limit import BULK_MAX_BYTES
from rackstream.base.http.limited import AsyncLimitedClient, LimitedClient
from rackstream.base.http.proxies import proxy_url_for
from rackstream.base.http.tls import tls_context
from rackstream.client.chat import (
    CHAT_PATH,
    Answered,
    answered,
    ask,
    chat_request,
    get_json,
    listed_models,
    message_of,
    stream,
)
from rackstream.client.receipts import OwnReceipt, receipts, spending, statement
from rackstream.client.transport import AsyncPayingTransport, PayingTransport
from rackstream.client.voucher_channel import ChannelState, Terms, VoucherChannel
from rackstream.domain.amounts import parse_millionths
from rackstream.domain.errors import (
    BadApiKey,
    ConfigurationError,
    GatewayUnavailable,
    Malformed,
    OutOfRange,
    SpendLimitReached,
    reason_of,
)
from rackstream.domain.formatting import price, utc
from rackstream.domain.payments.api_key import ApiKey
from rackstream.domain.payments.spending import DEFAULT_DAYS, Spending
from rackstream.domain.payments.urls import root_url
from rackstream.domain.payments.vouchers import MAX_USD6
from rackstream.domain.payments.x402 import PAYMENT_REQUIRED_HEADER, PaymentRequired
from rackstream.domain.signing.codec import parse_uint

if TYPE_CHECKING:
    from openai import OpenAI

DEFAULT_TIMEOUT_S: Final = 300.0


@dataclass(frozen=True, slots=True)
class Balance:
    """A client's balance and spending in 10⁻⁶ dollars, as the gateway reports them.

    Attributes:
        available_usd6: The amount that the key can still spend. Both the payer's balance and the
            key's on-chain limit cap it.
        spent_usd6: The amount spent by all users of the key since this client's first request.
        payer_usd6: The payer's balance.
        key_spent_usd6, key_limit_usd6, expires_at: The key's total spending, limit and expiry.
        refusal: The reason why the key cannot pay; None if it can pay.
        locked_usd6, locked_until: The part of the balance that the gateway has locked for this key,
            and the Unix time at which the lock ends.
    """

    available_usd6: int
    spent_usd6: int
    payer_usd6: int = field(default=0, compare=False)
    key_spent_usd6: int = field(default=0, compare=False)
    key_limit_usd6: int = field(default=0, compare=False)
    expires_at: int = field(default=0, compare=False)
    refusal: str | None = field(default=None, compare=False)
    locked_usd6: int = field(default=0, compare=False)
    locked_until: int = field(default=0, compare=False)

    @property
    def lock_note(self) -> str:
        """A sentence on the locked money; empty if there is none."""
        if not self.locked_usd6:
            return ""
        return (
            f"The gateway has locked {price(self.locked_usd6)} for this key until"
            f" {utc(self.locked_until)}. What you do not spend stays yours."
        )


class Client:
    """Buys inference from one gateway. Threads can share it. Nothing is sent before the first call.

    Args:
        url: The gateway's URL, with or without `/v1`.
        api_key: An API key, `rk_…`.
        limit_usd: The most that this client may spend, in dollars; a text, an integer or a Decimal.
        model: By default, the first chat model that the gateway lists.
        timeout_s: The time to wait for an answer, in seconds.
        counts_earlier: Whether the key's earlier spending at this gateway counts towards the limit.

    Raises:
        BadApiKey: The key is invalid, or is the payer's own key, which has no spending limit.
        Malformed, OutOfRange: The URL or the limit is invalid.
    """

    def __init__(
        self,
        url: str,
        api_key: str,
        *,
        limit_usd: str | int | Decimal,
        model: str | None = None,
        timeout_s: float = DEFAULT_TIMEOUT_S,
        counts_earlier: bool = False,
    ) -> None:
        self.url = _base_url(url)
        self.limit_usd6 = parse_millionths(limit_usd, "limit_usd")
        if not 0 < self.limit_usd6 <= MAX_USD6:
            error = OutOfRange("limit_usd", self.limit_usd6, 1, MAX_USD6)
            bound = f"at most {price(MAX_USD6)}" if self.limit_usd6 else "more than $0"
            error.reword(f"limit_usd is {price(self.limit_usd6)}, but must be {bound}")
            raise error
        self._key = ApiKey.parse(api_key)
        if self._key.signer.address == self._key.payer:
            raise BadApiKey(
                "the API key contains the payer's own private key, which is unsafe: make the API"
                " key from a session key with a spending limit"
            )
        self._model = model
        self._counts_earlier = counts_earlier
        self._timeout_s = timeout_s
        self._connections = httpx.HTTPTransport(verify=tls_context(), proxy=proxy_url_for(self.url))
        self._opening = threading.Lock()
        self._channel: VoucherChannel | None = None
        self._spent_before_usd6 = 0

    # -- questions --------------------------------------------------------------------------------

    def ask(
        self, question: str, *, model: str | None = None, max_tokens: int | None = None
    ) -> Answered:
        """Ask a question, and wait for the whole answer.

        Raises:
            BadApiKey: The gateway does not know the key, or the key has spent its own limit.
            SpendLimitReached: The answer could cost more than is left of the limit.
            PaymentRefused: The gateway rejects the payment, for example because the balance is too
                low or the key has expired.
            OfferRefused: The gateway accepts no vouchers, or has changed its terms.
            GatewayUnavailable: The gateway cannot be reached, or its answer is invalid.
        """
        return ask(self._paying(), question, model=model or self._model, max_tokens=max_tokens)

    async def ask_async(
        self, question: str, *, model: str | None = None, max_tokens: int | None = None
    ) -> Answered:
        """Ask a question asynchronously. Cancelling the call stops the request, at no charge."""
        model = model or self._model
        try:
            channel, body = await asyncio.to_thread(
                lambda: (self.channel, chat_request(self._http(), question, model, max_tokens))
            )
            transport = AsyncPayingTransport(self.url, channel)
            async with AsyncLimitedClient(
                max_bytes=BULK_MAX_BYTES, transport=transport, timeout=self._timeout_s
            ) as http:
                return answered(await http.post(self.url + CHAT_PATH, json=body))
        except httpx.TransportError as error:
            raise GatewayUnavailable(self._host, reason_of(error)) from None

    def stream(
        self, question: str, *, model: str | None = None, max_tokens: int | None = None
    ) -> Iterator[str]:
        """Ask a question, and yield the answer's text as it arrives. Raises the same as `ask`."""
        return stream(self._paying(), question, model=model or self._model, max_tokens=max_tokens)

    # -- money ------------------------------------------------------------------------------------

    def balance(self) -> Balance:
        """Return the balance, and the key's limit and expiry. Raises GatewayUnavailable."""
        found = self.get(self._channel_path)
        with self._opening:
            is_open = self._channel is not None
            before = self._spent_before_usd6
        state = ChannelState.from_json(found)
        return Balance(
            available_usd6=parse_uint(found.get("roomUsd6"), "roomUsd6", MAX_USD6),
            spent_usd6=state.spent_usd6 - before if is_open else 0,
            payer_usd6=parse_uint(found.get("balanceUsd6"), "balanceUsd6"),
            key_spent_usd6=state.spent_usd6,
            key_limit_usd6=state.limit_usd6,
            expires_at=state.expires_at,
            locked_usd6=parse_uint(found.get("lockedUsd6", 0), "lockedUsd6"),
            locked_until=parse_uint(found.get("lockedUntil", 0), "lockedUntil"),
            refusal=found.get("refusal"),
        )

    def spending(self, days: int = DEFAULT_DAYS) -> list[Spending]:
        """Fetch the key's spending by day and model, newest first. Raises GatewayUnavailable."""
        return spending(self._http(), self._terms(), self._key.signer, self._key.payer, days)

    def statement(self, month: str) -> str:
        """Fetch the key's spending in a month such as "2030-01", as CSV by day and model. Raises
        Malformed or GatewayUnavailable."""
        return statement(self._http(), self._terms(), self._key.signer, self._key.payer, month)

    def receipts(self) -> Iterator[OwnReceipt]:
        """Yield the receipts of all requests that this API key has paid for, newest first. Raises
        GatewayUnavailable."""
        return receipts(self._http(), self._terms(), self._key.signer, self._key.payer)

    # -- other ways to use it ---------------------------------------------------------------------

    @property
    def channel(self) -> VoucherChannel:
        """The payment channel that signs vouchers. It can be passed to `AsyncPayingTransport`."""
        with self._opening:
            if self._channel is None:
                self._channel = self._open()
            return self._channel

    def transport(self) -> PayingTransport:
        """Create an `httpx.Client` transport that pays with this client's key, within its limit."""
        return PayingTransport(self.url, self.channel)

    def openai(self) -> "OpenAI":
        """Create an OpenAI client that pays with this client's key, within its limit.

        Raises ConfigurationError if the package `openai` is not installed.
        """
        try:
            openai = import_module("openai")
        except ImportError:
            raise ConfigurationError(
                "this method needs the package openai: pip install openai"
            ) from None
        http = LimitedClient(
            max_bytes=BULK_MAX_BYTES, transport=self.transport(), timeout=self._timeout_s
        )
        client: OpenAI = openai.OpenAI(base_url=f"{self.url}/v1", api_key="-", http_client=http)
        return client

    def get(self, path: str) -> dict[str, Any]:
        """Fetch the JSON of a free endpoint, such as `/v1/models`. Raises GatewayUnavailable."""
        return get_json(self._http(), path)

    def close(self) -> None:
        """Close the connections. Clients created by `openai()` must be closed separately."""
        self._connections.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    # -- the channel ------------------------------------------------------------------------------

    def _open(self) -> VoucherChannel:
        found = self.get(self._channel_path)
        state = ChannelState.from_json(found)
        if state.limit_usd6 <= state.spent_usd6:
            causes = "it was made for another gateway, was revoked or has spent its limit on chain"
            raise BadApiKey(
                f"the API key cannot pay {self._host}: {found.get('refusal') or causes}"
            )
        left_usd6 = self.limit_usd6 - (state.spent_usd6 if self._counts_earlier else 0)
        if left_usd6 <= 0:
            raise SpendLimitReached(state.spent_usd6, self.limit_usd6)
        channel = VoucherChannel(
            offered_terms(self._http(), self._model),
            self._key.signer,
            self._key.payer,
            limit_usd6=left_usd6,
        )
        channel.open(state)
        self._spent_before_usd6 = state.spent_usd6
        return channel

    def _terms(self) -> Terms:
        with self._opening:
            if self._channel is None:
                return offered_terms(self._http(), self._model)
            return self._channel.terms

    @property
    def _channel_path(self) -> str:
        return f"/v1/channels/{self._key.payer}/{self._key.signer.address}"

    @property
    def _host(self) -> str:
        return httpx.URL(self.url).host

    def _paying(self) -> httpx.Client:
        return self._http(PayingTransport(self.url, self.channel, self._connections))

    def _http(self, transport: httpx.BaseTransport | None = None) -> httpx.Client:
        """Create an HTTP client. Do not close it, because that would close the shared pool."""
        return LimitedClient(
            max_bytes=BULK_MAX_BYTES,
            transport=transport or self._connections,
            base_url=self.url,
            timeout=self._timeout_s,
        )


def _base_url(text: str) -> str:
    """Validate a gateway's URL and strip a trailing `/v1`. Raises Malformed."""
    try:
        url = httpx.URL(text)
    except httpx.InvalidURL:
        url = httpx.URL("")
    if url.scheme not in ("http", "https") or not url.host:
        raise Malformed("url", text, "a URL such as https://gateway.example")
    return root_url(text)


def offered_terms(http: httpx.Client, model: str | None = None) -> Terms:
    """Get the gateway's terms by sending a small request without payment. All models have the same
    terms, so the others are tried if this one is unavailable."""

    def ask_unpaid(name: str | None) -> httpx.Response:
        return http.post(CHAT_PATH, json=chat_request(http, "?", name, 1))

    host = http.base_url.host
    try:
        answer = ask_unpaid(model)
        if answer.status_code == httpx.codes.SERVICE_UNAVAILABLE:
            others = map(ask_unpaid, listed_models(http))
            with_offers = (other for other in others if PAYMENT_REQUIRED_HEADER in other.headers)
            answer = next(with_offers, answer)
    except httpx.TransportError as error:
        raise GatewayUnavailable(host, reason_of(error)) from None
    offers = answer.headers.get(PAYMENT_REQUIRED_HEADER)
    if offers is None:
        raise GatewayUnavailable(host, message_of(answer), has_answered=True)
    return Terms.from_offers(PaymentRequired.from_header(offers))
