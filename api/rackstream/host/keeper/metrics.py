"""Defines the keeper's metrics for Prometheus."""

from rackstream.kit.service.metrics import SendingMetrics


class Metrics(SendingMetrics):
    """The keeper's Prometheus metrics. Task finders add their own to `registry`."""

    def __init__(self) -> None:
        super().__init__("rackstream_keeper")
        self._spent = self._gauge(
            "rackstream_keeper_spent_day_wei",
            "Fees paid for transactions of the last 24 hours, in wei.",
        )
        self._budget = self._gauge(
            "rackstream_keeper_budget_day_wei", "Most that may be paid within 24 hours, in wei."
        )
        self.deadlines_at_risk = self._gauge(
            "rackstream_keeper_deadlines_at_risk", "Deadlines that the keeper expects to miss."
        )
        self._gas = self._summary("rackstream_keeper_gas", "Gas of mined transactions.", "task")

    def budget(self, spent_wei: int, limit_wei: int) -> None:
        self._spent.set(spent_wei)
        self._budget.set(limit_wei)

    def paid(self, purpose: str, gas: int, wei: int) -> None:
        self._gas.labels(purpose).observe(gas)
