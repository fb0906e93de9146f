"""Defines the Prometheus metrics that all services have."""

import math
from abc import ABC, abstractmethod
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, Summary, generate_latest
from prometheus_client.core import CounterMetricFamily

from rackstream.chain.providers import Providers

CONTENT_TYPE: Final = "text/plain; version=0.0.4; charset=utf-8"


@dataclass(frozen=True)
class _Requests:
    """Exports the number of requests to each chain node when Prometheus scrapes the service."""

    name: str
    providers: Providers

    def collect(self) -> Iterator[CounterMetricFamily]:
        family = CounterMetricFamily(self.name, "Requests to nodes.", labels=["node", "method"])
        for number, node in enumerate(self.providers.nodes, start=1):
            for method, count in node.requests.items():
                family.add_metric([str(number), method], count)
        yield family


class ServiceMetrics:
    """The Prometheus metrics that every service has. Their names start with `prefix`."""

    def __init__(self, prefix: str) -> None:
        self.registry = CollectorRegistry()
        self._prefix = prefix
        self._crashes = self._counter(
            f"{prefix}_loop_crashes_total", "Loops that crashed and were restarted.", "loop"
        )

    def text(self) -> bytes:
        return generate_latest(self.registry)

    def watch_chain(self, providers: Providers) -> None:
        """Export the number of requests to the nodes, and the age of their newest block."""
        self.registry.register(_Requests(f"{self._prefix}_rpc_requests", providers))
        age = self._gauge(f"{self._prefix}_head_age_seconds", "Age of the newest block seen.")
        age.set_function(lambda: providers.head_age_seconds)

    def expect_loop(self, name: str) -> None:
        """Export a loop's crash counter at 0, so that Prometheus sees its first increase."""
        self._crashes.labels(name)

    def crashed(self, name: str) -> None:
        self._crashes.labels(name).inc()

    def _counter(self, name: str, description: str, *labels: str) -> Counter:
        return Counter(name, description, labels, registry=self.registry)

    def _gauge(self, name: str, description: str, *labels: str) -> Gauge:
        return Gauge(name, description, labels, registry=self.registry)

    def _summary(self, name: str, description: str, *labels: str) -> Summary:
        return Summary(name, description, labels, registry=self.registry)

    def _histogram(self, name: str, description: str, buckets: Sequence[float]) -> Histogram:
        return Histogram(name, description, buckets=buckets, registry=self.registry)


class SendingMetrics(ServiceMetrics, ABC):
    def __init__(self, prefix: str) -> None:
        super().__init__(prefix)
        self._transactions = self._counter(
            f"{prefix}_transactions_total",
            "Transactions, by event: signed, replaced, sent, mined, reverted or displaced.",
            "event",
        )
        # Start the series at 0: `rate` and `increase` miss the first event of a new series.
        for event in ("signed", "replaced", "sent", "mined", "reverted", "displaced"):
            self._transactions.labels(event)
        self._balance_days = self._gauge(
            f"{prefix}_balance_days",
            "For how many days the account's ETH pays for transactions, at current prices.",
        )
        # Unknown until the first forecast. 0 would raise an alert.
        self._balance_days.set(math.nan)
        self._failing = self._gauge(f"{prefix}_failing", "1 if a check of /readyz fails.", "check")
        self._checks = {"balance", "chain", "database", "disk"}
        self.failing(())

    def failing(self, checks: Collection[str]) -> None:
        """Record the checks that fail now."""
        self._checks.update(checks)
        for check in self._checks:
            self._failing.labels(check).set(check in checks)

    def transaction(self, event: str) -> None:
        """Count a transaction that was signed, sent or replaced, or whose outcome became known."""
        self._transactions.labels(event).inc()

    @abstractmethod
    def paid(self, purpose: str, gas: int, wei: int) -> None:
        """Record the gas that a mined transaction used, and the transaction's total cost in wei."""

    def balance_lasts(self, days: float) -> None:
        self._balance_days.set(days)
