"""Errors for temporary failures."""

import re
from collections.abc import Sequence

from rackstream.domain.errors.base import RackstreamError
from rackstream.domain.formatting import counted
from rackstream.domain.redaction import host_of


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
