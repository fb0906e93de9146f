"""The keeper's metrics for Prometheus."""

from __future__ import annotations

import math
from typing import Final

from prometheus_client import CollectorRegistry, Counter, Gauge, Summary, generate_latest

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"


class Metrics:
    """The metrics of one process. Task finders add their own to `registry`."""

    def __init__(self) -> None:
        self.registry = registry = CollectorRegistry()
        self._spent = Gauge(
            "rackstream_keeper_spent_day_wei",
            "Fees paid for transactions of the last 24 hours, in wei.",
            registry=registry,
        )
        self._budget = Gauge(
            "rackstream_keeper_budget_day_wei",
            "Most that may be paid within 24 hours, in wei.",
            registry=registry,
        )
        self._transactions = Counter(
            "rackstream_keeper_transactions_total",
            "Transactions by event: signed, sent, replaced, mined, reverted, displaced.",
            ["event"],
            registry=registry,
        )
        self._gas = Summary(
            "rackstream_keeper_gas", "Gas of mined transactions.", ["task"], registry=registry
        )
        self._balance_days = Gauge(
            "rackstream_keeper_balance_days",
            "For how many days the account's coins pay for transactions, at current prices.",
            registry=registry,
        )
        # Unknown until the first forecast. 0 would raise an alert.
        self._balance_days.set(math.nan)
        self._crashes = Counter(
            "rackstream_keeper_loop_crashes_total",
            "Loops that crashed and were restarted.",
            ["loop"],
            registry=registry,
        )

    def text(self) -> bytes:
        """All metrics in Prometheus' text format."""
        return generate_latest(self.registry)

    def budget(self, spent_wei: int, limit_wei: int) -> None:
        """Fees of the last 24 hours, and their limit."""
        self._spent.set(spent_wei)
        self._budget.set(limit_wei)

    def transaction(self, event: str) -> None:
        self._transactions.labels(event).inc()

    def paid(self, purpose: str, gas: int, wei: int) -> None:
        self._gas.labels(purpose).observe(gas)

    def balance_lasts(self, days: float) -> None:
        self._balance_days.set(days)

    def expect_loop(self, name: str) -> None:
        self._crashes.labels(name)

    def crashed(self, name: str) -> None:
        self._crashes.labels(name).inc()
