"""Defines orders, which are plans that a program can inspect before sending them."""

import threading
import time
import weakref
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from rackstream.chain.plan import Plan, Step
from rackstream.domain.errors import Conflict
from rackstream.domain.formatting import one_line
from rackstream.domain.terms import risks_in
from rackstream.kit.cli.json_output import plain
from rackstream.library.results import Printout, with_integers
from rackstream.library.running.calls import Call, log

VALID_SECONDS: Final = 600
"""An order can be sent for this long. After that, its prices and warnings may be out of date."""


_watched: dict[str, list[weakref.WeakSet[Order]]] = {}
"""The sets of the open `OrderScope`s, keyed by the URL of their node."""


class NewTerms(Conflict):
    """An order's first steps were sent, but its next steps have terms that were not shown yet.
    Review the order, and call `send` again."""

    code = "new-terms"


@dataclass(frozen=True)
class Outcome:
    """The result of an order. `details` has the fields of the command's `--json`."""

    transactions: Sequence[str]
    messages: Sequence[str]
    details: Mapping[str, Any]

    def __repr__(self) -> str:
        return str(Printout(None, self.messages))


class Order:
    """Checked transactions that wait for you to call `send`. Print the order to review it.

    Attributes:
        transactions: The steps in their order; none if there is nothing to do.
    """

    def __init__(self, call: Call) -> None:
        self._call = call
        self._sending = threading.Lock()
        self._refusal: Conflict | None = None
        self._shown_parts = 0
        self._read_question()
        weakref.finalize(self, call.abandon)
        if call.branch_lock.admits_this_thread:
            for planned in _watched.get(call.run.connection.urls[0], ()):
                planned.add(self)

    def _read_question(self) -> None:
        plan = self._call.question or Plan()
        parts = self._call.run.printed
        self._terms = list(map(str, plan.terms)) or [step.text for step in plan.steps]
        self._warnings = list(map(str, risks_in(plan.terms)))
        # The console has printed the order by now.
        self._is_read = not self._call.run.is_silent
        self.transactions: Sequence[Step] = list(plan.steps)
        self._review = Printout(None, parts[self._shown_parts :])
        self._shown_parts = len(parts)
        self._expires_at = time.time() + VALID_SECONDS

    def __repr__(self) -> str:
        self._is_read = True
        return str(self._review)

    @property
    def terms(self) -> Sequence[str]:
        """Prices, deadlines and risks that the signer must see."""
        self._is_read = True
        return self._terms

    @property
    def warnings(self) -> Sequence[str]:
        """Those terms that describe a risk, the most serious first. `send` logs them if the order
        was never read."""
        self._is_read = True
        return self._warnings

    @property
    def sent(self) -> Sequence[str]:
        """The hashes of the transactions mined so far. Use this even after `send` has failed."""
        return [step["txHash"] for step in self._call.run.steps]

    def send(self) -> Outcome:
        """Sign and send exactly these transactions, and wait until they are mined.

        Raises:
            Conflict: `send` was called before, or the order is over ten minutes old.
            OutOfDate: Another order has changed what this one was computed from.
            TransactionRefused: A contract no longer accepts the order.
            NewTerms: The first steps were sent. Review the next steps' terms, and call this again.
        """
        with self._sending:
            if self._refusal is not None:
                raise self._refusal
            if self.transactions:
                self._resume()
            if self._call.question is not None:
                self._refusal = None
                self._read_question()
                raise NewTerms(
                    "the order's remaining steps have terms that you have not seen yet: print the"
                    " order to read them, then call send() again"
                )
            self._refusal = Conflict("this order was already sent: plan a new one to repeat it")
        run = self._call.run
        return Outcome(self.sent, run.messages, with_integers(plain(run.result)))

    def _resume(self) -> None:
        if time.time() > self._expires_at:
            self._call.abandon()
            message = f"this order is more than {VALID_SECONDS // 60} minutes old: plan it again"
            self._refusal = Conflict(message, limit=VALID_SECONDS)
            raise self._refusal
        for warning in () if self._is_read else self._warnings:
            log.warning(one_line(warning))
        # If `resume` raises, later calls of `send` get this error.
        self._refusal = Conflict(
            "sending this order has failed, so plan a new one. Its attribute `sent` lists the"
            " transactions that were mined"
        )
        self._call.resume()


class OrderScope:
    """Collects the orders that any connection plans for a node from now on. Scopes can nest."""

    def __init__(self, url: str) -> None:
        self._url = url
        _watched.setdefault(url, []).append(weakref.WeakSet())

    def discard(self, reason: str) -> None:
        """End the scope. Sending one of its unsent orders then raises Conflict."""
        for order in _watched[self._url].pop():
            order._refusal = order._refusal or Conflict(reason)
            order._call.abandon()
