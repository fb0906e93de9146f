"""The keeper's metrics for Prometheus."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from typing import Final

from prometheus_client import CollectorRegistry, Counter, Gauge, Summary, generate_latest

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"


class Metrics:
    """The metrics of one process, in a registry of their own."""

    def __init__(self) -> None:
        self._registry = registry = CollectorRegistry()
        self._distributed_at = Gauge(
            "rackstream_keeper_distributed_at_seconds",
            "Unix second of a cluster's last distribution of income, by whomever.",
            ["cluster"],
            registry=registry,
        )
        self._undistributed = Gauge(
            "rackstream_keeper_undistributed_usd6",
            "Income that waits for the next distribution, in 10⁻⁶ dollars.",
            ["cluster"],
            registry=registry,
        )
        self._stuck = Gauge(
            "rackstream_keeper_stuck_usd6",
            "Payments that should have reached a cluster's waterfall, in 10⁻⁶ dollars.",
            ["cluster"],
            registry=registry,
        )
        self._late = Gauge(
            "rackstream_keeper_loan_late_seconds",
            "How long ago the present debt of a loan would have been in order.",
            ["cluster", "loan"],
            registry=registry,
        )
        self._coverage = Gauge(
            "rackstream_keeper_debt_service_coverage",
            "Income after running cost / what fell due to lenders, in the last 30 days.",
            ["cluster"],
            registry=registry,
        )
        self._least_coverage = Gauge(
            "rackstream_keeper_least_debt_service_coverage",
            "The debt service coverage below which the keeper warns.",
            registry=registry,
        )
        self._notices = Gauge(
            "rackstream_keeper_notice_ends_at_seconds",
            "Unix second from which anybody can make a call that a cluster's offices agreed to.",
            ["cluster", "call"],
            registry=registry,
        )
        self._payee_changes = Gauge(
            "rackstream_keeper_payee_change_pending",
            "1 while the payee of a cluster's offering is being replaced.",
            ["cluster"],
            registry=registry,
        )
        self._unsettled = Gauge(
            "rackstream_keeper_lease_unsettled_hours",
            "Age of the oldest unsettled hour of a cluster's leases.",
            ["cluster"],
            registry=registry,
        )
        self._called = Gauge(
            "rackstream_keeper_share_loan_notice_ends_at_seconds",
            "Unix second from which the shares of a called loan are sold.",
            ["cluster", "borrower"],
            registry=registry,
        )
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
        return generate_latest(self._registry)

    def income(self, cluster_id: int, undistributed_usd6: int, distributed_at: int) -> None:
        """What waits at a cluster's waterfall, and since when."""
        self._undistributed.labels(str(cluster_id)).set(undistributed_usd6)
        self._distributed_at.labels(str(cluster_id)).set(distributed_at)

    def stuck(self, cluster_id: int, amount_usd6: int) -> None:
        """Payments that did not reach a cluster's waterfall."""
        self._stuck.labels(str(cluster_id)).set(amount_usd6)

    def loan(self, cluster_id: int, loan: str, late_seconds: int) -> None:
        """How late a loan is."""
        self._late.labels(str(cluster_id), loan).set(late_seconds)

    def coverage(self, cluster_id: int, ratio: float, least: float) -> None:
        """How well income covers a cluster's debt service, NaN if that is not known; and the least
        that is agreed.
        """
        self._coverage.labels(str(cluster_id)).set(ratio)
        self._least_coverage.set(least)

    def notices(self, ends: Mapping[tuple[int, str], int]) -> None:
        """The notices that are running, by cluster and call."""
        self._notices.clear()
        for (cluster_id, call), ends_at in ends.items():
            self._notices.labels(str(cluster_id), call).set(ends_at)

    def payee_changes(self, clusters: Iterable[int]) -> None:
        """The clusters whose payee is being replaced."""
        self._payee_changes.clear()
        for cluster_id in clusters:
            self._payee_changes.labels(str(cluster_id)).set(1)

    def unsettled(self, cluster_id: int, hours: int) -> None:
        """How long a cluster's leases have waited for a settlement."""
        self._unsettled.labels(str(cluster_id)).set(hours)

    def called_loans(self, ends: Mapping[tuple[int, str], int]) -> None:
        """The ends of the notices of called loans against shares, by cluster and borrower."""
        self._called.clear()
        for (cluster_id, borrower), ends_at in ends.items():
            self._called.labels(str(cluster_id), borrower).set(ends_at)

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
