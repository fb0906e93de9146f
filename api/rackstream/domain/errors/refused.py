"""Errors for valid requests that are not allowed, name something unknown, or come too late."""

from rackstream.domain.errors.base import RackstreamError
from rackstream.domain.formatting import price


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
    """The request contradicts data that was accepted before.

    `lacks_dollars` is true if the cause is too little stablecoin in the sender's own wallet.
    """

    code = "conflict"

    def __init__(
        self,
        message: str,
        *,
        value: object = None,
        limit: object = None,
        lacks_dollars: bool = False,
    ) -> None:
        super().__init__(message, value=value, limit=limit)
        self.lacks_dollars = lacks_dollars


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


class RateLimited(RackstreamError):
    """The client sent too many requests, and must wait for `seconds`."""

    code = "rate-limited"

    def __init__(self, seconds: int) -> None:
        super().__init__(f"too many unpaid requests from this IP address; try again in {seconds} s")
        self.seconds = seconds


class TransactionRefused(Conflict):
    """A contract would refuse the transaction now. The message is written for the user to read."""

    code = "transaction-refused"
