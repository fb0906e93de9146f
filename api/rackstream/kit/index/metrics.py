"""Defines the index's metrics for Prometheus."""

from collections.abc import Callable

from rackstream.kit.service.metrics import ServiceMetrics


class IndexMetrics(ServiceMetrics):
    def __init__(self) -> None:
        super().__init__("rackstream_index")
        self._events = self._counter("rackstream_index_events_total", "Events that were stored.")
        self._block = self._gauge("rackstream_index_block", "The last block that was read.")
        self._behind = self._gauge(
            "rackstream_index_behind_blocks", "Final blocks that were not read yet."
        )
        self._compared = self._counter(
            "rackstream_index_compared_total",
            "Accounts that were compared with their contract, by result: equal, different.",
            "result",
        )
        self._different = self._gauge(
            "rackstream_index_different_accounts",
            "Accounts whose contract reported something else at the last comparison.",
        )
        for result in ("equal", "different"):
            self._compared.labels(result)

    def stored(self, events: int) -> None:
        self._events.inc(events)

    def watch(self, block: Callable[[], int], behind: Callable[[], int]) -> None:
        """Set the callbacks of two gauges: the last block read, and the number of unread final
        blocks. Each scrape calls them, so the gauges stay current even if the index is stuck."""
        self._block.set_function(block)
        self._behind.set_function(behind)

    def compared(self, is_equal: bool) -> None:
        self._compared.labels("equal" if is_equal else "different").inc()

    def different(self, accounts: int) -> None:
        self._different.set(accounts)
