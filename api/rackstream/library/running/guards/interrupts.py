"""Holds back a KeyboardInterrupt until a step is complete."""

import signal
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from traceback import walk_stack
from types import FrameType
from typing import Final

_PROMPTING_MODULES: Final = ("getpass", "click.termui")


@contextmanager
def interrupt_deferred(on_interrupt: Callable[[], None] = lambda: None) -> Iterator[None]:
    """Raise the first KeyboardInterrupt only when the block ends, but call `on_interrupt` at once.

    A second one is raised at once, and so is one at a prompt. The program's own handler still runs
    at once. Of nested blocks, the outermost holds the interrupt.
    """
    handler = signal.getsignal(signal.SIGINT)
    if threading.current_thread() is not threading.main_thread() or not callable(handler):
        yield
        return
    is_pending = False

    def defer(number: int, frame: FrameType | None) -> None:
        nonlocal is_pending
        try:
            handler(number, frame)
        except KeyboardInterrupt:
            if is_pending or _is_prompting(frame):
                raise
            is_pending = True
            on_interrupt()

    try:
        signal.signal(signal.SIGINT, defer)
        yield
    finally:
        signal.signal(signal.SIGINT, handler)
        if is_pending:
            raise KeyboardInterrupt from None


def _is_prompting(frame: FrameType | None) -> bool:
    modules = (caller.f_globals.get("__name__") for caller, _ in walk_stack(frame))
    return any(module in _PROMPTING_MODULES for module in modules)
