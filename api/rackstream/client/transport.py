"""httpx transports that pay a gateway by voucher. They work with any httpx client, including
OpenAI's.

    channel = VoucherChannel(terms, key, payer, limit_usd6=1_500_000)
    transport = PayingTransport("https://gateway.example", channel)
    openai.OpenAI(base_url="https://gateway.example/v1", api_key="-",
                  http_client=httpx.Client(transport=transport))

Payment errors (SpendLimitReached, OfferRefused) pass through the client unchanged.
"""

from collections.abc import Generator
from typing import Final

import httpx

from rackstream.base.http.limited import ACCEPTED_ENCODING, limit_body
from rackstream.base.http.proxies import proxy_url_for
from rackstream.base.http.tls import tls_context
from rackstream.client.voucher_channel import SignedVoucher, VoucherChannel, parse_channel
from rackstream.domain.errors import GatewayUnavailable
from rackstream.domain.payments.x402 import (
    PAYMENT_REQUIRED_HEADER,
    PAYMENT_SIGNATURE_HEADER,
    PaymentRequired,
)

_PAYMENT_REQUIRED: Final = 402

_MAX_ATTEMPTS: Final = 5
"""The most times that a request is sent. If its voucher is too low, the second attempt uses the
amount that the gateway asked for. That fails only if concurrent requests spend the amount first."""

_MAX_CONCURRENT_ATTEMPTS: Final = 10
"""The same for a request that competes with others. In a large burst, some lose several times."""

_Flow = Generator[httpx.Request, httpx.Response]


class _Paying:
    """The payment protocol of one request, shared by the sync and async transports."""

    def __init__(self, url: str, promises: VoucherChannel) -> None:
        self._url = httpx.URL(url)
        self._channel = promises

    def pays_for(self, request: httpx.Request) -> bool:
        """Whether to pay for a request. Only POST requests to the gateway are paid for."""
        return request.method == "POST" and _origin(request.url) == _origin(self._url)

    def flow(self, request: httpx.Request) -> _Flow:
        """A generator that yields each request to send, and is sent its response. The last response
        goes to the user, so its body must stay unread."""
        channel = self._channel
        # OpenAI's client always sends a key, which may belong to another service.
        request.headers.pop("authorization", None)
        if not channel.is_open:
            state_request = httpx.Request(
                "GET", self._url.join(channel.path), extensions=request.extensions
            )
            answer = yield state_request
            if answer.status_code != httpx.codes.OK:
                raise GatewayUnavailable(
                    self._url.host, f"{channel.path} returned status {answer.status_code}"
                )
            channel.open(parse_channel(answer.content))
        if ACCEPTED_ENCODING in request.headers.get("accept-encoding", ""):
            # The caller's client may also offer encodings that `limit_body` cannot decompress.
            request.headers["accept-encoding"] = ACCEPTED_ENCODING
        voucher: SignedVoucher | None = channel.next()
        attempts = 0
        max_attempts = _MAX_ATTEMPTS
        while voucher is not None:
            attempts += 1
            request.headers[PAYMENT_SIGNATURE_HEADER] = voucher.header
            answer = yield request
            if channel.was_raised_after(voucher):
                max_attempts = _MAX_CONCURRENT_ATTEMPTS
            offers = answer.headers.get(PAYMENT_REQUIRED_HEADER)
            if (
                answer.status_code != _PAYMENT_REQUIRED
                or offers is None
                or attempts == max_attempts
            ):
                return
            voucher = channel.more(PaymentRequired.from_header(offers), voucher)


def _origin(url: httpx.URL) -> tuple[str, str, int | None]:
    return url.scheme, url.host, url.port


class PayingTransport(httpx.BaseTransport):
    """An `httpx.Client` transport that pays for each request with a voucher. It wraps `transport`,
    which defaults to httpx's own."""

    def __init__(
        self, url: str, promises: VoucherChannel, transport: httpx.BaseTransport | None = None
    ) -> None:
        self._paying = _Paying(url, promises)
        self._transport = transport or httpx.HTTPTransport(
            verify=tls_context(), proxy=proxy_url_for(url)
        )

    def handle_request(self, request: httpx.Request) -> httpx.Response:
        """Send a request and pay for it. Raises SpendLimitReached, OfferRefused,
        GatewayUnavailable, InvalidInput, or httpx's errors."""
        if not self._paying.pays_for(request):
            return self._transport.handle_request(request)
        request.read()
        flow = self._paying.flow(request)
        following = next(flow)
        while True:
            sent = following
            answer = self._transport.handle_request(following)
            try:
                if _is_read(sent, request, answer):
                    limit_body(answer)
                    answer.read()
                following = flow.send(answer)
            except StopIteration:
                return answer
            except BaseException:
                answer.close()
                raise
            answer.close()

    def close(self) -> None:
        self._transport.close()


class AsyncPayingTransport(httpx.AsyncBaseTransport):
    """An `httpx.AsyncClient` transport that pays for each request with a voucher. It wraps
    `transport`, which defaults to httpx's own."""

    def __init__(
        self, url: str, promises: VoucherChannel, transport: httpx.AsyncBaseTransport | None = None
    ) -> None:
        self._paying = _Paying(url, promises)
        self._transport = transport or httpx.AsyncHTTPTransport(
            verify=tls_context(), proxy=proxy_url_for(url)
        )

    async def handle_async_request(self, request: httpx.Request) -> httpx.Response:
        """Send a request and pay for it. Raises SpendLimitReached, OfferRefused,
        GatewayUnavailable, InvalidInput, or httpx's errors."""
        if not self._paying.pays_for(request):
            return await self._transport.handle_async_request(request)
        await request.aread()
        flow = self._paying.flow(request)
        following = next(flow)
        while True:
            sent = following
            answer = await self._transport.handle_async_request(following)
            try:
                if _is_read(sent, request, answer):
                    limit_body(answer)
                    await answer.aread()
                following = flow.send(answer)
            except StopIteration:
                return answer
            except BaseException:
                await answer.aclose()
                raise
            await answer.aclose()

    async def aclose(self) -> None:
        await self._transport.aclose()


def _is_read(sent: httpx.Request, request: httpx.Request, answer: httpx.Response) -> bool:
    """Whether the payment flow needs this response's body. Other bodies are left to the caller."""
    return sent is not request or answer.status_code == _PAYMENT_REQUIRED
