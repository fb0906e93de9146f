"""Records which recipients of one Apprise URL have a message, so that a retry skips them.

Apprise's services ask `is_delivered` before each recipient, and call `mark_delivered` after it.
Apprise forgets the answers after each call. Here they go into a list that the caller can store.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from hashlib import sha256
from typing import Any, Final

# A delivery that has timed out continues in Apprise's thread, which has a copy of the context.
_marks: Final[ContextVar[list[str]]] = ContextVar("marks")
_part: Final = ContextVar("part", default=0)


@contextmanager
def recording(marks: list[str]) -> Iterator[None]:
    """Skip the deliveries that are in `marks`, and add the new ones. Marks are hashes."""
    token = _marks.set(marks)
    try:
        yield
    finally:
        _marks.reset(token)


def track_recipients(service: Any, url_id: str) -> None:
    """Make an Apprise service use the marks of `recording`, for each part of a long message."""
    from apprise.plugins.email import NotifyEmail

    account = url_id
    if isinstance(service, NotifyEmail):
        _mail_copies_apart(service)
        # An address keeps its marks when another one is removed from the URL.
        account = service.url_id() or url_id  # type: ignore[no-untyped-call]
    send_to_all = service.send

    def is_delivered(key: object, per_message: bool = False) -> bool:
        return _mark(account, key, per_message=per_message) in _marks.get()

    def mark_delivered(key: object, per_message: bool = False) -> None:
        # Apprise marks a whole part with a nameless object, which cannot be stored.
        if type(key) is not object and not is_delivered(key, per_message):
            _marks.get().append(_mark(account, key, per_message=per_message))

    def send(*, index: int = 0, **message: Any) -> bool:
        _part.set(index)
        whole_part = ("all recipients", url_id)
        if is_delivered(whole_part) or send_to_all(index=index, **message):
            mark_delivered(whole_part)
            return True
        return False

    service.is_delivered = is_delivered
    service.mark_delivered = mark_delivered
    service.send = send


def _mark(account: str, key: object, *, per_message: bool) -> str:
    part = None if per_message else _part.get()
    return sha256(repr((account, part, key)).encode()).hexdigest()[:16]


def _mail_copies_apart(service: Any) -> None:
    """Give each cc and bcc address a mail of its own. Apprise counts a mail as not delivered if the
    server refuses any of its addresses."""
    copied = (service.cc | service.bcc) - {address for _, address in service.targets}
    service.targets += [(service.names.get(address), address) for address in sorted(copied)]
    service.cc = set()
    service.bcc = set()
