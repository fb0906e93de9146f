"""Runs commands for a synchronous caller, and pauses them where they ask for confirmation.

The event loop runs only while the caller waits for it. So a paused command does nothing until the
caller resumes it, and no transaction is ever sent in the background.
"""

from __future__ import annotations

import asyncio
import logging
import re
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from typing import Any

import click
from rich.console import Console

from rackstream.chain.plan import Plan
from rackstream.chain.platform import Platform
from rackstream.chain.simulation import simulate
from rackstream.errors import (
    Conflict,
    ContractReverted,
    InvalidInput,
    RackstreamError,
    TransactionRefused,
)
from rackstream.kit.cli.connection import Connection
from rackstream.kit.cli.failures import describe_error
from rackstream.kit.cli.needs import Needs
from rackstream.kit.cli.run import Mode, Run, perform, printable

Action = Callable[[Run], Awaitable[None]]

_log = logging.getLogger("rackstream")


class PausingRun(Run):
    """Captures a command's output, and calls `pause` instead of asking for confirmation."""

    def __init__(
        self,
        pause: Callable[[Plan], Awaitable[None]],
        platform: Platform,
        connection: Connection,
        mode: Mode,
    ) -> None:
        super().__init__(platform, connection, mode)
        self._pause = pause
        self.lines: list[str] = []
        self.warnings: list[str] = []

    def warn(self, text: str) -> None:
        self.warnings.append(printable(text))
        super().warn(text)

    def _print(self, text: str, *, is_result: bool) -> None:
        self.lines.append(printable(text))
        super()._print(text, is_result=is_result)

    async def accept(self, plan: Plan) -> None:
        if not self.has_accepted(plan.terms):
            await self._pause(plan)
            # Simulate again, so that no approval is sent if the next step would now fail.
            await self.wait_for_pending()
            if not plan.is_independent:
                await simulate(self.platform, plan.steps, self.address)
        await super().accept(plan)


class Call:
    """One run of a command, which pauses when it needs confirmation.

    While the command is paused, `question` is the plan to confirm. It is None once the command has
    ended. If `output` is None, the command prints nothing.
    """

    run: PausingRun

    def __init__(
        self,
        loop: asyncio.AbstractEventLoop,
        connection: Connection,
        output: Console | None,
        needs: Needs,
        action: Action,
    ) -> None:
        self._loop = loop
        self.question: Plan | None = None
        self._asked: asyncio.Future[None] = loop.create_future()
        self._answered: asyncio.Future[None] = loop.create_future()
        mode = Mode(yes=True, output=output or Console(quiet=True))
        warn = partial(output.print, markup=False, soft_wrap=True) if output else _log.warning
        self._task = loop.create_task(perform(connection, mode, needs, action, warn, self._new_run))
        self.resume()
        if output is None and needs.signer is None:
            for warning in self.run.warnings:
                _log.warning(warning)

    def _new_run(self, platform: Platform, connection: Connection, mode: Mode) -> Run:
        self.run = PausingRun(self._pause, platform, connection, mode)
        return self.run

    async def _pause(self, plan: Plan) -> None:
        self.question, self._answered = plan, self._loop.create_future()
        self._asked.set_result(None)
        await self._answered

    def resume(self) -> None:
        """Run the command until it needs confirmation or ends. Raises the command's error."""
        if self._loop.is_closed():
            raise Conflict("the connection is closed")
        self.question, self._asked = None, self._loop.create_future()
        self._answered.set_result(None)
        waited: list[asyncio.Future[Any]] = [self._task, self._asked]
        try:
            wait_for(self._loop, asyncio.wait(waited, return_when=asyncio.FIRST_COMPLETED))
        except BaseException:
            # After Ctrl-C, the verb must not go on sending during the caller's next call.
            self._task.cancel()
            wait_for(self._loop, asyncio.wait([self._task]))
            raise
        if self._task.done():
            with library_errors():
                self._task.result()

    def abandon(self) -> None:
        """Cancel a paused command. Its connection is closed when the event loop next runs."""
        self.question = None
        with suppress(RuntimeError):  # The loop is closed, and so is the verb.
            self._loop.call_soon_threadsafe(self._task.cancel)


def wait_for(loop: asyncio.AbstractEventLoop, work: Awaitable[object]) -> None:
    """Run `loop` until `work` is done. Uses a second thread if this thread already runs an event
    loop, as in a notebook."""
    if not _has_running_loop():
        loop.run_until_complete(work)
        return
    with ThreadPoolExecutor(1) as thread:
        running = thread.submit(loop.run_until_complete, work)
        try:
            running.result()
        except KeyboardInterrupt:
            if not running.done():
                loop.call_soon_threadsafe(loop.stop)
            raise


def close_loop(loop: asyncio.AbstractEventLoop) -> None:
    """Cancel all paused commands, close their connections, and close the event loop."""
    if tasks := asyncio.all_tasks(loop):
        for task in tasks:
            task.cancel()
        wait_for(loop, asyncio.wait(tasks))
    wait_for(loop, loop.shutdown_asyncgens())
    loop.close()


def _has_running_loop() -> bool:
    try:
        return asyncio.get_running_loop().is_running()
    except RuntimeError:
        return False


@contextmanager
def library_errors() -> Iterator[None]:
    """Convert a command's errors to RackstreamError. Flags in messages become Python keywords."""
    try:
        yield
    except click.Abort:
        raise RackstreamError("interrupted: nothing more was sent") from None
    except click.ClickException as error:
        kind = InvalidInput if isinstance(error, click.UsageError) else RackstreamError
        raise kind(_with_keywords(error.format_message())) from error
    except ContractReverted as revert:
        raise TransactionRefused(str(describe_error(revert)), value=revert.name) from revert
    except RackstreamError as error:
        error.message = re.sub(r"(?i)(add) --again", r"\1 again=True", error.message)
        error.args = (error.message,)
        raise
    except Exception as error:
        if (message := describe_error(error)) is None:
            raise
        raise RackstreamError(message) from error


def _with_keywords(message: str) -> str:
    """Rewrite flags such as `--min-shares` as `min_shares`. Text in backticks is left alone."""
    return re.sub(
        r"`[^`]*`|--([a-z][a-z-]*)",
        lambda found: found[1].replace("-", "_") if found[1] else found[0],
        message,
    )
