"""Runs commands for a synchronous caller, and pauses them where they ask for confirmation.

The event loop runs only while the caller waits for it. So a paused command does nothing until the
caller resumes it, and no transaction is ever sent in the background.
"""

import asyncio
import logging
import weakref
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import contextmanager
from functools import partial

import click
from rich.console import Console

from rackstream.base.option_names import spelled_as
from rackstream.chain.explain import HOW_TO_APPLY
from rackstream.chain.plan import Plan, Step
from rackstream.chain.platform import Platform
from rackstream.domain.errors import (
    ContractReverted,
    InvalidInput,
    RackstreamError,
    TransactionRefused,
)
from rackstream.domain.formatting import printable
from rackstream.kit.cli.connection import Connection, require_present
from rackstream.kit.cli.failures import describe_error
from rackstream.kit.cli.needs import Needs
from rackstream.kit.cli.parts import Part
from rackstream.kit.cli.run import Mode, Run, perform
from rackstream.kit.local_node import has_shortcuts
from rackstream.library.bridges.contracts import recorded_contracts
from rackstream.library.running.guards.branch_lock import BranchLock
from rackstream.library.running.loop import Loop

Action = Callable[[Run], Awaitable[None]]

log = logging.getLogger("rackstream")


class PausingRun(Run):
    """Captures a command's output, and calls `pause` instead of asking for confirmation."""

    is_program = True

    def __init__(
        self,
        pause: Callable[[Plan], Awaitable[None]],
        platform: Platform,
        connection: Connection,
        mode: Mode,
    ) -> None:
        super().__init__(platform, connection, mode)
        self._pause = pause
        self.printed: list[Part] = []
        self.warnings: list[str] = []

    def warn(self, text: str) -> None:
        self.warnings.append(printable(text))
        super().warn(text)

    def _print(self, *parts: Part, is_result: bool) -> None:
        self.printed += parts
        super()._print(*parts, is_result=is_result)

    async def before_signing(self, step: Step, terms: Sequence[str]) -> None:
        # An independent step is not simulated.
        await self.planned(Plan([step], terms=terms, is_independent=True))

    async def accept(self, plan: Plan) -> None:
        if not self.has_accepted(plan.terms):
            await self._pause(plan)
            await require_present(self.platform)
            # The chain may have been reverted meanwhile. A new head shows that to the caches.
            await self.platform.client.block()
            await self.require_current(plan)
        await super().accept(plan)


class Call:
    """One run of a command, which pauses when it needs confirmation.

    While the command is paused, `question` is the plan to confirm. It is None once the command has
    ended. If `output` is None, the command prints nothing.
    """

    run: PausingRun
    _asked: asyncio.Future[None]

    def __init__(
        self, loop: Loop, connection: Connection, output: Console | None, *, details: bool = False
    ) -> None:
        self._loop = loop
        self._connection = connection
        self._output = output
        self._details = details
        self.branch_lock = BranchLock.of(connection.urls[0])
        self.question: Plan | None = None
        self.abandon: Callable[[], None] = lambda: None
        """Has the paused command cancelled at the library's next call. Safe in a finalizer."""

    def start(self, needs: Needs, action: Action) -> None:
        """Run the command until it needs confirmation or ends. Raises the command's error."""
        loop = self._loop
        output = self._output
        mode = Mode(yes=True, output=output or Console(quiet=True), details=self._details)
        warn = partial(output.print, markup=False, soft_wrap=True) if output else log.warning
        with self.branch_lock.calling(), loop.turn(), spelled_as("keywords"):
            work = perform(
                self._connection, mode, needs, action=action, warn=warn, new_run=self._new_run
            )
            self._answered: asyncio.Future[None] = loop.events.create_future()
            self._task = loop.start(work)
            # A failed task's traceback leads to its order, so a finalizer must not hold the task.
            self.abandon = partial(loop.abandon, weakref.ref(self._task))
            self._run_until_paused()
        self._finish()
        if output is None and needs.signer is None:
            for warning in self.run.warnings:
                log.warning(warning)

    def _new_run(self, platform: Platform, connection: Connection, mode: Mode) -> Run:
        self.run = PausingRun(
            pause=self._pause, platform=platform, connection=connection, mode=mode
        )
        return self.run

    async def _pause(self, plan: Plan) -> None:
        self.question = plan
        self._answered = self._loop.events.create_future()
        self._asked.set_result(None)
        await self._answered

    def resume(self) -> None:
        """Confirm `question`, and continue as `start` does."""
        with self.branch_lock.calling(), self._loop.turn():
            self._run_until_paused()
        self._finish()

    def _run_until_paused(self) -> None:
        self.question = None
        self._asked = self._loop.events.create_future()
        self._answered.set_result(None)
        self._loop.run(self._task, self._asked)

    def _finish(self) -> None:
        """If the command has ended, raise its error, or register the contracts that exist now."""
        if not self._task.done():
            return
        self._raise_error()
        if register := self._connection.register_contract:
            for contract in recorded_contracts(self.run.platform.releases):
                register(*contract)

    def _raise_error(self) -> None:
        try:
            with library_errors():
                self._task.result()
        except RackstreamError as error:
            if HOW_TO_APPLY in error.message and has_shortcuts(self.run.platform):
                advice = "On this local chain, `fund(account)` admits an account."
                error.reword(error.message.replace(HOW_TO_APPLY, advice))
            raise


@contextmanager
def library_errors() -> Iterator[None]:
    """Convert a command's errors to RackstreamError. Messages name keywords, not flags."""
    try:
        with spelled_as("keywords"):
            yield
    except click.Abort:
        raise RackstreamError("interrupted: nothing more was sent") from None
    except click.ClickException as error:
        kind = InvalidInput if isinstance(error, click.UsageError) else RackstreamError
        raise kind(error.format_message()) from error
    except ContractReverted as revert:
        raise TransactionRefused(str(describe_error(revert)), value=revert.name) from revert
    except RackstreamError:
        raise
    except Exception as error:
        if (message := describe_error(error)) is None:
            raise
        raise RackstreamError(message) from error
