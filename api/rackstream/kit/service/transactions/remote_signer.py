"""A remote signer over JSON-RPC: Web3Signer, a Clef proxy, or Anvil.

The signer gets readable data, so that it can apply rules: EIP-712 typed data for a report, and the
separate fields for a transaction. Its answers are not trusted. Each signature must recover to the
expected account, and each signed transaction must match the request in every field.

Signers differ in their method for typed data. Web3Signer has `eth_signTypedData`, which takes the
data as a string. Others have `eth_signTypedData_v4`. The client tries both methods, and from then
on uses the one that worked.
"""

import asyncio
import json
import ssl
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from pathlib import Path
from typing import Any, Final

import httpx
import structlog

from rackstream.base.http.limited import AsyncLimitedClient, at_most
from rackstream.base.http.tls import lenient, tls_context
from rackstream.chain.transactions import SignedTransaction, Transaction, require_signed
from rackstream.domain.errors import (
    BadSignature,
    InvalidInput,
    KeyRefused,
    Malformed,
    Unavailable,
    reason_of,
)
from rackstream.domain.redaction import host_of
from rackstream.domain.signing.codec import parse_hex, parse_json
from rackstream.domain.signing.eip712 import TypedMessage
from rackstream.domain.signing.signatures import require_signer
from rackstream.domain.types import Address, Signature

_log = structlog.get_logger(__name__)

MAX_ANSWER_BYTES: Final = 4 * 1024 * 1024
"""The size limit of a signer's answer. A signed report for 10,000 clusters is below 1 MB."""

_MAX_REASON_CHARS: Final = 200

# The first of the two methods takes the data as a string.
_STRING_METHOD: Final = "eth_signTypedData"
_TYPED_DATA_METHODS: Final = (_STRING_METHOD, "eth_signTypedData_v4")


class SignerUnavailable(Unavailable):
    """The remote signer does not answer. The message omits its URL, which may hold a password."""

    code = "signer-unavailable"

    def __init__(self, host: str, reason: str) -> None:
        super().__init__(f"the signer at {host} is unavailable: {reason}", value=host)


class SignerRefused(Unavailable):
    """The remote signer refused to sign. The request is retried, as the signer's rules may
    change."""

    code = "signer-refused"

    def __init__(self, host: str, reason: str) -> None:
        super().__init__(f"the signer at {host} refused to sign: {reason}", value=host)
        self.reason = reason


class SignerUntrue(Unavailable):
    """The remote signer returned a wrong signature or transaction. The request is retried."""

    code = "signer-untrue"

    def __init__(self, host: str, reason: str) -> None:
        super().__init__(
            f"the signer at {host} did not sign what was requested: {reason}", value=host
        )


class RemoteSigner:
    """Signs messages and transactions for `address` by calling a remote signing service."""

    def __init__(
        self,
        url: str,
        address: Address,
        *,
        timeout_seconds: float,
        certificate_file: Path | None = None,
    ) -> None:
        """Create the client. `url` may contain HTTP Basic credentials, which are never shown.

        If the signer requires mutual TLS, `certificate_file` must hold the client's certificate and
        private key. Raises KeyRefused if the file lacks either.
        """
        self.address = address
        self._host = host_of(url)
        self.place = f"the signer at {self._host}"
        parsed = httpx.URL(url)
        self._url = parsed.copy_with(userinfo=b"")
        self._timeout_seconds = timeout_seconds
        self._http = AsyncLimitedClient(
            verify=_tls(certificate_file),
            auth=(parsed.username, parsed.password) if parsed.userinfo else None,
            timeout=timeout_seconds,
            follow_redirects=False,
            # Requests are rare, and an idle connection may have died unnoticed.
            limits=httpx.Limits(max_keepalive_connections=0),
        )
        self._methods: tuple[str, ...] = _TYPED_DATA_METHODS
        self._unreachable: Unavailable | None = None
        self._refusal: Unavailable | None = None

    @property
    def failure(self) -> Unavailable | None:
        """The error if the signer is unreachable or the last signing failed; otherwise None."""
        return self._unreachable or self._refusal

    async def sign(self, message: TypedMessage, *, affects_health: bool = True) -> Signature:
        """Sign a typed message. Raises SignerUnavailable, SignerRefused or SignerUntrue."""
        with self._track_failure(is_signing=True) if affects_health else nullcontext():
            return await self._sign(message)

    async def sign_transaction(self, transaction: Transaction) -> SignedTransaction:
        """Sign a transaction. Raises SignerUnavailable, SignerRefused or SignerUntrue."""
        with self._track_failure(is_signing=True):
            answer = await self._call("eth_signTransaction", [transaction.request(self.address)])
            # Geth returns the fields in addition to the bytes.
            raw = answer.get("raw") if isinstance(answer, Mapping) else answer
            with self._require_match():
                return require_signed(transaction, _parse_bytes(raw), self.address)

    async def check(self) -> None:
        """Check the signer. Raises SignerUnavailable, or SignerRefused if it lacks the account."""
        with self._track_failure(is_signing=False):
            accounts = await self._call("eth_accounts", [])
            listed = accounts if isinstance(accounts, list) else []
            if self.address.lower() not in {str(account).lower() for account in listed}:
                raise SignerRefused(self._host, f"it has no account {self.address}")

    async def close(self) -> None:
        await self._http.aclose()

    async def _sign(self, message: TypedMessage) -> Signature:
        data = message.typed_data()
        refusals: list[str] = []
        for method in self._methods:
            parameter = json.dumps(data) if method == _STRING_METHOD else data
            try:
                answer = await self._call(method, [self.address, parameter])
            except SignerRefused as refusal:
                refusals.append(refusal.reason)
                continue
            with self._require_match():
                signature = _parse_signature(answer)
                require_signer(message.digest, signature, self.address)
            self._methods = (method,)
            return signature
        raise SignerRefused(self._host, "; ".join(refusals))

    async def _call(self, method: str, parameters: Sequence[object]) -> Any:
        """Send one request and return its result. Raises SignerUnavailable or SignerRefused."""
        body = {"jsonrpc": "2.0", "id": 1, "method": method, "params": parameters}
        try:
            async with asyncio.timeout(self._timeout_seconds):
                response = await self._http.post(
                    self._url, json=body, extensions=at_most(MAX_ANSWER_BYTES)
                )
        except TimeoutError:
            raise SignerUnavailable(
                self._host, f"no answer to {method} within {self._timeout_seconds} s"
            ) from None
        except httpx.HTTPError as error:
            raise SignerUnavailable(self._host, reason_of(error)) from None
        try:
            answer = parse_json(response.content, "answer")
        except Malformed:
            answer = None
        # Web3Signer also sends an HTTP error status with a refusal, so the body is checked first.
        refusal = answer.get("error") if isinstance(answer, Mapping) else None
        if isinstance(refusal, Mapping):
            raise SignerRefused(self._host, _printable(f"{method}: {refusal.get('message')}"))
        if not isinstance(answer, Mapping) or "result" not in answer:
            raise SignerUnavailable(
                self._host, f"its answer to {method} (HTTP {response.status_code}) is not JSON-RPC"
            )
        return answer["result"]

    @contextmanager
    def _require_match(self) -> Iterator[None]:
        """Convert an InvalidInput or BadSignature from the `with` block into SignerUntrue."""
        try:
            yield
        except (InvalidInput, BadSignature) as error:
            raise SignerUntrue(self._host, _printable(error.message)) from None

    @contextmanager
    def _track_failure(self, *, is_signing: bool) -> Iterator[None]:
        """Update `failure` with the outcome, and log when the signer's state changes.

        After a refusal to sign, only a successful signature clears `failure`.
        """
        before = self.failure
        try:
            yield
        except Unavailable as error:
            if is_signing and not isinstance(error, SignerUnavailable):
                self._unreachable = None
                self._refusal = error
            else:
                self._unreachable = error
            if before is None:
                _log.warning("signer failed", account=self.address, reason=error.message)
            raise
        self._unreachable = None
        if is_signing:
            self._refusal = None
        if before is not None and self.failure is None:
            _log.info("signer works again", account=self.address, signer=self._host)


def _tls(certificate_file: Path | None) -> ssl.SSLContext:
    """Build the TLS context, with the client certificate if given. Raises KeyRefused."""
    if certificate_file is None:
        return tls_context()
    context = lenient(httpx.create_ssl_context())
    try:
        context.load_cert_chain(certificate_file, password=_refuse_password)
    except (OSError, ValueError) as error:
        # An SSLError is an OSError.
        raise KeyRefused(
            f"{certificate_file} is not a PEM file with a certificate and its private key,"
            f" without a password: {reason_of(error)}",
            value=str(certificate_file),
        ) from None
    return context


def _refuse_password() -> str:
    """Refuse an encrypted key, so that OpenSSL does not ask for its password on the terminal."""
    raise ValueError("the TLS private key has a password, which is not supported")


def _parse_bytes(value: object) -> bytes:
    size = (len(value) - 2) // 2 if isinstance(value, str) else 0
    return parse_hex(value, "transaction", size)


def _parse_signature(value: object) -> Signature:
    """Parse a signature and normalise v to 27 or 28. Raises Malformed."""
    signature = parse_hex(value, "signature", 65)
    v = signature[64]
    return Signature(signature[:64] + bytes([v + 27 if v in (0, 1) else v]))


def _printable(reason: str) -> str:
    """Shorten the signer's message and remove control characters, for logs and terminals."""
    cut = reason if len(reason) <= _MAX_REASON_CHARS else f"{reason[:_MAX_REASON_CHARS]}…"
    return "".join(character if character.isprintable() else "?" for character in cut)
