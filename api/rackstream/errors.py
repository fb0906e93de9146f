"""The exceptions that several packages share. Other exceptions are defined in their own package.

Each error has a stable `code` for programs, the offending `value` and, if there is one, the
violated `limit`. The message states all of them. Services map the direct subclasses of
`RackstreamError` to HTTP status codes.
"""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import ClassVar

from rackstream.formatting import counted, price, utc
from rackstream.redaction import host_of, redacted


def reason_of(error: BaseException) -> str:
    """Describe an exception without secrets: its type, and the HTTP status or the system's reason.

    The library's own message is omitted, because it often contains a URL with an access key.
    """
    if isinstance(error, RackstreamError):
        return error.message
    name = type(error).__name__
    response = getattr(error, "response", None)
    status = getattr(error, "status", None) or getattr(response, "status_code", None)
    if isinstance(status, int):
        return f"{name}, HTTP {status}"
    cause: BaseException | None = error
    while cause is not None:
        if isinstance(cause, OSError) and cause.errno is not None and cause.strerror:
            is_untrusted = "CERTIFICATE_VERIFY_FAILED" in cause.strerror
            hint = ". For a private CA, set SSL_CERT_FILE" if is_untrusted else ""
            return f"{name}, {redacted(cause.strerror)}{hint}"
        cause = cause.__cause__ or cause.__context__
    return name


def short_repr(value: object) -> str:
    """Return `repr(value)`, cut to 100 characters."""
    shown = repr(value)
    return shown if len(shown) <= 100 else f"{shown[:97]}..."


def expectation_in(complaint: str) -> str:
    """Turn one of pydantic's messages into a phrase that can follow "expected"."""
    expected = complaint.removeprefix("Input should be ")
    return f"valid input ({complaint})" if expected == complaint else expected


def _with_advice(message: str, advice: str | None) -> str:
    return message if advice is None else f"{message}. {advice}"


class RackstreamError(Exception):
    """Base class of all errors.

    `value` is the offending value, `limit` the violated limit (None if there is none). URLs in the
    message and in a text `value` are reduced to scheme and host.
    """

    code: ClassVar[str] = "error"

    def __init__(self, message: str, *, value: object = None, limit: object = None) -> None:
        self.message = redacted(message)
        super().__init__(self.message)
        self.value = redacted(value) if isinstance(value, str) else value
        self.limit = limit

    def reword(self, message: str) -> None:
        """Replace the message, for a caller that knows the remedy. The type and code stay."""
        self.message = redacted(message)
        self.args = (self.message,)

    def __reduce__(self) -> tuple[object, ...]:
        """Make errors picklable. By default, unpickling calls `__init__` with only the message."""
        return _without_init, (type(self), self.message), self.__dict__


def _without_init(kind: type[RackstreamError], message: str) -> RackstreamError:
    return kind.__new__(kind, message)


class InvalidInput(RackstreamError):
    """A value is invalid. The same request will fail again."""

    code = "invalid-input"


class Malformed(InvalidInput):
    code = "malformed"

    def __init__(self, field: str, value: object, expected: str) -> None:
        shown = "missing" if value is None else short_repr(value)
        super().__init__(f"{field} is {shown}, expected {expected}", value=value, limit=expected)
        self.field = field


class MistypedAddress(Malformed):
    """The checksum of an address is wrong.

    Messages must not show the address with a corrected checksum. The typing error would still be in
    it, and a user who copied it would pay the wrong account.
    """

    ADVICE: ClassVar[str] = "Copy it again from its source"

    def __init__(self, field: str, value: str) -> None:
        message = f"{field} is {short_repr(value)}, which has a typing error. {self.ADVICE}"
        InvalidInput.__init__(self, message, value=value, limit="an address without typing errors")
        self.field = field


class OutOfRange(InvalidInput):
    code = "out-of-range"

    def __init__(
        self, field: str, value: int, minimum: int, maximum: int, *, advice: str | None = None
    ) -> None:
        message = f"{field} is {value}, but must be between {minimum} and {maximum}"
        super().__init__(_with_advice(message, advice), value=value, limit=[minimum, maximum])
        self.field = field


class Oversized(InvalidInput):
    code = "oversized"

    def __init__(self, what: str, size: int, limit: int, *, advice: str | None = None) -> None:
        message = f"too many {what}: {size:,}, but the limit is {limit:,}"
        super().__init__(_with_advice(message, advice), value=size, limit=limit)


class Duplicated(InvalidInput):
    code = "duplicated"

    def __init__(self, what: str, value: object) -> None:
        super().__init__(f"{what} {value} occurs twice", value=value)


class Incoherent(InvalidInput):
    """Values contradict each other."""

    code = "incoherent"


class InTheFuture(InvalidInput):
    code = "in-the-future"

    def __init__(self, field: str, at_ms: int, latest_ms: int) -> None:
        super().__init__(
            f"{field} is in the future: {utc(at_ms // 1000)}, which is"
            f" {(at_ms - latest_ms) / 1000:,} seconds later than allowed. Check your clock",
            value=at_ms,
            limit=latest_ms,
        )


class NotMeasuredYet(InvalidInput):
    code = "not-measured-yet"

    def __init__(self, field: str, at_ms: int, first_ms: int) -> None:
        super().__init__(
            f"{field} is {utc(at_ms // 1000)}, but reporters measure this cluster only from"
            f" {utc(first_ms // 1000)}",
            value=at_ms,
            limit=first_ms,
        )


class TableRefused(InvalidInput):
    """A table file is invalid. `row` is the number of the bad line, if known. The header is 1."""

    code = "trace-refused"  # as in 0.1.0, which read only traces

    def __init__(
        self, rule: str, *, row: int | None = None, value: object = None, limit: object = None
    ) -> None:
        where = "" if row is None else f"row {row}: "
        super().__init__(f"{where}{rule}", value=value, limit=limit)
        self.row = row
        self.rule = rule


class NotAuthorised(RackstreamError):
    """The request is valid, but not allowed."""

    code = "not-authorised"


class BadSignature(NotAuthorised):
    code = "bad-signature"


class BadApiKey(NotAuthorised):
    """An API key is invalid. Neither the message nor an attribute contains the key."""

    code = "bad-api-key"


class SpendLimitReached(NotAuthorised):
    """The client refused to sign a voucher that would exceed the client's spending limit."""

    code = "spend-limit-reached"

    def __init__(self, needed_usd6: int, limit_usd6: int) -> None:
        super().__init__(
            f"this request needs a spending limit of at least {price(needed_usd6)}, but your"
            f" limit is {price(limit_usd6)}",
            value=needed_usd6,
            limit=limit_usd6,
        )


class OfferRefused(NotAuthorised):
    """The client does not accept the gateway's payment terms."""

    code = "offer-refused"


class WrongAgent(NotAuthorised):
    code = "wrong-agent"
    ANY_GPU = "(any)"

    def __init__(self, gpu: str, agent: str, registered: str) -> None:
        message = f"GPU {gpu} is registered to agent {registered}, not to {agent}"
        if gpu == self.ANY_GPU:
            message = f"{agent} is not one of {registered}: the GPU manifest assigns it no GPU"
        super().__init__(
            message,
            value={"gpu": gpu, "agent": agent},
            limit=registered,
        )


class PaymentRefused(RackstreamError):
    """A payment is invalid. `reason` is an error code of x402."""

    code = "payment-refused"

    def __init__(
        self, reason: str, message: str, *, value: object = None, limit: object = None
    ) -> None:
        super().__init__(message, value=value, limit=limit)
        self.reason = reason


class ClientDisconnected(RackstreamError):
    """The client closed the connection before its answer was ready."""

    code = "client-disconnected"

    def __init__(self) -> None:
        super().__init__("the client closed the connection before its answer was ready")


class UpstreamFault(RackstreamError):
    """An inference server returned an invalid response."""

    code = "upstream-fault"


class NotFound(RackstreamError):
    """The requested id is unknown. It may become known later."""

    code = "not-found"


class UnknownCluster(NotFound):
    code = "unknown-cluster"

    def __init__(self, cluster_id: int) -> None:
        super().__init__(f"cluster {cluster_id} is not known", value=cluster_id)


class UnknownGpu(NotFound):
    code = "unknown-gpu"

    def __init__(self, gpu: str, cluster_id: int) -> None:
        super().__init__(
            f"GPU {gpu} is not in the GPU manifest of cluster {cluster_id}",
            value=gpu,
            limit=cluster_id,
        )


class UnknownLease(NotFound):
    code = "unknown-lease"

    def __init__(self, lease_id: int, count: int) -> None:
        newest = f"the newest is lease {count}" if count else "nothing has been rented"
        super().__init__(f"there is no lease {lease_id}: {newest}", value=lease_id, limit=count)


class ReportNotFound(NotFound):
    code = "report-not-found"

    def __init__(self, cluster_id: int, epoch: int) -> None:
        super().__init__(
            f"cluster {cluster_id} has no hourly report for epoch {epoch}", value=epoch
        )


class Conflict(RackstreamError):
    """The request contradicts data that was accepted before."""

    code = "conflict"


class ProposalRefused(Conflict):
    """A reporter refused to sign a proposal. `is_passing` means that the cause is temporary."""

    code = "proposal-refused"

    def __init__(
        self,
        reason: str,
        message: str,
        *,
        value: object = None,
        limit: object = None,
        is_passing: bool = False,
    ) -> None:
        super().__init__(f"{reason}: {message}", value=value, limit=limit)
        self.reason = reason
        self.is_passing = is_passing


class ConfigurationError(RackstreamError):
    """A setting is missing or contradictory, so the process cannot start."""

    code = "configuration"


class KeyRefused(ConfigurationError):
    """A key cannot be used. The message names the account and the reason, never the key."""

    code = "key-refused"


class UnknownRelease(ConfigurationError):
    """The contracts were deployed by a later version of Rackstream."""

    code = "unknown-release"

    def __init__(self, name: str, known: Sequence[str]) -> None:
        super().__init__(
            f"contract release {name!r} is unknown to this version of Rackstream, which knows"
            f" {', '.join(known)}: upgrade Rackstream",
            value=name,
            limit=known[-1],
        )


class WrongChain(ConfigurationError):
    code = "wrong-chain"

    def __init__(self, actual: int, expected: int) -> None:
        super().__init__(
            f"the node serves chain {actual}, expected chain {expected}",
            value=actual,
            limit=expected,
        )


class DeploymentError(RackstreamError):
    """An operation on the deployed contracts is not possible; the message gives the reason."""


class DeploymentMissing(ConfigurationError):
    code = "deployment-missing"

    def __init__(self, chain_id: int, what: str, advice: str | None = None) -> None:
        message = f"not deployed on chain {chain_id}: {what}"
        super().__init__(_with_advice(message, advice), value=what)


class DeploymentMalformed(ConfigurationError):
    code = "deployment-malformed"

    def __init__(self, path: str, reason: str) -> None:
        super().__init__(f"{path} is not a valid deployment record: {reason}", value=path)


class PortTaken(ConfigurationError):
    code = "port-taken"

    def __init__(self, host: str, port: int, reason: str) -> None:
        super().__init__(f"cannot listen on {host}:{port}: {reason}", value=port)


class ChainError(RackstreamError):
    """The node or a contract rejected the request."""

    code = "chain-error"


class ContractReverted(ChainError):
    """A call reverted. `name` is the Solidity error, and `arguments` are its fields by name."""

    code = "contract-reverted"

    def __init__(self, name: str, arguments: Mapping[str, object], cause: str = "") -> None:
        listed = ", ".join(f"{key}={value}" for key, value in arguments.items())
        because = f": {cause}" if cause else ""
        super().__init__(f"reverted with {name}({listed}){because}", value=dict(arguments))
        self.name = name
        self.arguments = dict(arguments)
        self.cause = cause


class NodeRefused(ChainError):
    """A node returned an error. `error_code` is its JSON-RPC code."""

    code = "node-refused"

    def __init__(self, method: str, error_code: int, reason: str) -> None:
        super().__init__(f"the node rejected {method} ({error_code}): {reason}", value=error_code)
        self.method = method
        self.error_code = error_code
        self.reason = reason


class UndecodableAnswer(ChainError):
    code = "undecodable-answer"

    def __init__(self, signature: str, answer: bytes) -> None:
        super().__init__(
            f"the contract's answer is invalid: cannot decode its {len(answer)} bytes as the"
            f" result of {signature}",
            value="0x" + answer.hex(),
        )


class Unavailable(RackstreamError):
    """The failure is temporary: try again later."""

    code = "unavailable"


class ChainUnavailable(Unavailable):
    """A node gives no usable answer. Only its host is shown, as the URL may hold a secret."""

    code = "chain-unavailable"

    def __init__(self, url: str, reason: str) -> None:
        host = host_of(url)
        super().__init__(f"cannot use the node at {host}: {reason}", value=host)


class ChainRateLimited(Unavailable):
    code = "chain-rate-limited"

    def __init__(self, host: str, reason: str, retry_seconds: float = 1.0) -> None:
        super().__init__(f"the node at {host} accepts no more requests now: {reason}", value=host)
        self.retry_seconds = retry_seconds


class ChainStuck(Unavailable):
    code = "chain-stuck"

    def __init__(self, host: str, block: int, seconds: int, limit: int) -> None:
        super().__init__(
            f"the node at {host} is stuck: its newest block, {block}, is {seconds} seconds old by"
            f" this machine's clock, and the limit is {limit} seconds",
            value=seconds,
            limit=limit,
        )


class EventsUnavailable(Unavailable):
    """A node cannot return some events, usually because it has deleted old ones."""

    code = "events-unavailable"

    def __init__(self, host: str, block: int, reason: str) -> None:
        super().__init__(
            f"the node at {host} does not serve the events of block {block}: {reason}", value=block
        )


class ChainBehind(Unavailable):
    code = "chain-behind"

    def __init__(self, host: str, blocks: int, limit: int) -> None:
        super().__init__(
            f"the node at {host} is {counted(blocks, 'block')} behind the newest known block, and"
            f" the limit is {limit}",
            value=blocks,
            limit=limit,
        )


class BlockMissing(Unavailable):
    """The node lags behind a block that the client has already seen."""

    code = "block-missing"

    def __init__(self, host: str, block: int) -> None:
        super().__init__(f"the node at {host} does not have block {block} yet", value=block)


class ChainTimeout(Unavailable):
    code = "chain-timeout"

    def __init__(self, method: str, seconds: float) -> None:
        super().__init__(
            f"the node did not respond to {method} within {seconds} seconds",
            value=method,
            limit=seconds,
        )


class StoreUnavailable(Unavailable):
    """The database does not answer. The message shows the host, but no other part of the URL."""

    code = "store-unavailable"

    def __init__(self, reason: str) -> None:
        def hide_unless_host(quoted: re.Match[str]) -> str:
            return quoted.group() if quoted["server"] else "…"

        shown = re.sub(r'(?P<server>server at )?"[^"]*"', hide_unless_host, reason)
        super().__init__(f"the database is unavailable: {shown}")


class ArchiveUnavailable(Unavailable):
    code = "archive-unavailable"


class ArchiveDamaged(ArchiveUnavailable):
    code = "archive-damaged"

    def __init__(self, name: str, reason: str) -> None:
        super().__init__(f"the archive's file {name} is damaged: {reason}", value=name)


class Busy(Unavailable):
    """Too many expensive requests are running at the same time."""

    code = "busy"


class Overloaded(Unavailable):
    """The service is at capacity. The client should keep its data and send it again later."""

    code = "overloaded"

    def __init__(self, what: str, value: int, limit: int) -> None:
        super().__init__(
            f"the service has {value:,} {what}, and its limit is {limit:,}. Try again later",
            value=value,
            limit=limit,
        )


class RateLimited(RackstreamError):
    """The client sent too many requests, and must wait for `seconds`."""

    code = "rate-limited"

    def __init__(self, seconds: int) -> None:
        super().__init__(f"too many unpaid requests from this IP address; try again in {seconds} s")
        self.seconds = seconds


class UpstreamUnavailable(Unavailable):
    """No inference server both responds and has free capacity."""

    code = "upstream-unavailable"


class PeerUnavailable(Unavailable):
    code = "peer-unavailable"

    def __init__(self, peer: str, reason: str) -> None:
        super().__init__(f"no usable answer from reporter {peer}: {reason}", value=peer)


class NoStatement(Unavailable):
    code = "no-statement"

    def __init__(self, lease_id: int, quorum: int, answers: Sequence[str]) -> None:
        details = "; ".join(answers) or "no reporter's URL is known"
        super().__init__(
            f"too few reporters signed the same statement of lease {lease_id}'s delivered hours"
            f" ({quorum} needed): {details}",
            value=lease_id,
            limit=quorum,
        )


class GatewayUnavailable(Unavailable):
    code = "gateway-unavailable"

    def __init__(self, host: str, reason: str, *, has_answered: bool = False) -> None:
        what = "an error" if has_answered else "no usable answer"
        super().__init__(f"{what} from the gateway at {host}: {reason}", value=host)


class NotStarted(Unavailable):
    code = "not-started"


class SourceUnavailable(Unavailable):
    """A source of GPU metrics returns no readings."""

    code = "source-unavailable"


class TransactionRefused(Conflict):
    """A contract would refuse the transaction now. The message is written for the user to read."""

    code = "transaction-refused"
