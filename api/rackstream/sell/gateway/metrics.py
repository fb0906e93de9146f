"""The gateway's Prometheus metrics."""

from collections.abc import Iterable, Mapping
from functools import cache

from prometheus_client import Counter

from rackstream.domain.payments.receipts import Receipt
from rackstream.kit.service.metrics import SendingMetrics


class Metrics(SendingMetrics):
    def __init__(self) -> None:
        super().__init__("rackstream_gateway")
        self._counters_of = cache(self._find_counters)
        self._requests = self._counter(
            "rackstream_gateway_requests_total", "Requests served and charged.", "cluster", "model"
        )
        self._tokens = self._counter(
            "rackstream_gateway_tokens_total", "Tokens charged.", "cluster", "model", "direction"
        )
        self._charged = self._counter(
            "rackstream_gateway_charged_usd6_total", "Amount charged, in 10⁻⁶ dollars.", "cluster"
        )
        self._overclaimed = self._counter(
            "rackstream_gateway_overclaimed_total",
            "Answers whose server reported more tokens than possible; the excess is not charged.",
            "cluster",
        )
        self.failed_over = self._counter(
            "rackstream_gateway_upstream_failures_total",
            "Failed requests to model servers, including streams that they broke off.",
            "cluster",
        )
        self._refused = self._counter(
            "rackstream_gateway_refused_total",
            "Requests rejected for their payment, by reason.",
            "reason",
        )
        self._seconds = self._histogram(
            "rackstream_gateway_payment_seconds",
            "Seconds from a request's arrival until its payment is checked and held.",
            (0.0005, 0.001, 0.0025, 0.005, 0.01, 0.05, 0.25, 1),
        )
        self.waiting = self._gauge(
            "rackstream_gateway_waiting_requests", "Paid requests that wait for a server's slot."
        )
        self.busy = self._gauge(
            "rackstream_gateway_busy_ratio",
            "The share of one core that this process used to serve, over the last minute.",
        )
        self._servers = self._gauge(
            "rackstream_gateway_server_up", "1 if a model server answers.", "host"
        )
        self._slots = self._gauge(
            "rackstream_gateway_server_slots", "Requests that a model server gets at once.", "host"
        )
        self._unhealthy = self._gauge(
            "rackstream_gateway_model_unhealthy",
            "1 for each model that is out of rotation on a server.",
            "host",
            "model",
            "problem",
        )
        self._quote_days = self._gauge(
            "rackstream_gateway_quote_days",
            "Days until a cluster's last quote for a model expires; negative afterwards.",
            "cluster",
            "model",
        )
        self._refused_payers = self._gauge(
            "rackstream_gateway_refused_payers",
            "Payers that the operator refuses. The problem is empty unless their file is damaged.",
            "problem",
        )
        self.partitions = self._gauge(
            "rackstream_gateway_partitions", "Partitions of payers that this process serves, of 64."
        )
        self.leading = self._gauge(
            "rackstream_gateway_leading",
            "1 if this process collects charges and accepts x402 payments.",
        )
        self.uncollected = self._gauge(
            "rackstream_gateway_uncollected_usd6", "Charges not collected yet, in 10⁻⁶ dollars."
        )
        self.unpayable = self._gauge(
            "rackstream_gateway_unpayable_usd6",
            "The uncollected charges of keys that are revoked, expired or without money.",
        )
        self.collected = self._counter(
            "rackstream_gateway_collected_usd6_total", "Amount collected, in 10⁻⁶ dollars."
        )
        self.short = self._counter(
            "rackstream_gateway_short_usd6_total",
            "Amount due that vouchers could not pay when they were collected, in 10⁻⁶ dollars.",
        )
        self._locks = self._gauge(
            "rackstream_gateway_locks",
            "Channels with a locked amount, among those used since the start.",
        )
        self._locked = self._gauge(
            "rackstream_gateway_locked_usd6",
            "Amount locked for them, in 10⁻⁶ dollars: owed, held by requests in progress, unused,"
            " or uncounted (too few confirmations, expiring soon, or expired).",
            "state",
        )
        self.refunds_owed = self._gauge(
            "rackstream_gateway_refunds_owed_usd6",
            "Refunds that the gateway still has to pay from its own balance, in 10⁻⁶ dollars.",
        )
        self.refunded = self._counter(
            "rackstream_gateway_refunded_usd6_total",
            "Refunds paid from the gateway's own balance, in 10⁻⁶ dollars.",
        )
        self._gas = self._summary(
            "rackstream_gateway_gas", "Gas used by mined transactions.", "purpose"
        )
        self._cost = self._summary(
            "rackstream_gateway_cost_wei", "Cost of mined transactions, in wei.", "purpose"
        )

    def served(self, receipt: Receipt, *, is_overclaimed: bool) -> None:
        requests, input_tokens, output_tokens, charged = self._counters_of(
            receipt.cluster_id, receipt.model
        )
        requests.inc()
        input_tokens.inc(receipt.input_tokens)
        output_tokens.inc(receipt.output_tokens)
        charged.inc(receipt.charge_usd6)
        if is_overclaimed:
            self._overclaimed.labels(str(receipt.cluster_id)).inc()

    def _find_counters(self, cluster_id: int, model: str) -> tuple[Counter, ...]:
        cluster = str(cluster_id)
        return (
            self._requests.labels(cluster, model),
            self._tokens.labels(cluster, model, "input"),
            self._tokens.labels(cluster, model, "output"),
            self._charged.labels(cluster),
        )

    def servers(self, answers: Mapping[str, bool]) -> None:
        self._servers.clear()
        for host, is_up in answers.items():
            self._servers.labels(host).set(is_up)

    def slots(self, servers: Iterable[tuple[str, int]]) -> None:
        """Set the slots of each host, from the host and the slots of each server."""
        self._slots.clear()
        for host, slots in servers:
            self._slots.labels(host).inc(slots)

    def unhealthy_models(self, models: Iterable[tuple[str, str, str]]) -> None:
        self._unhealthy.clear()
        for host, model, problem in models:
            self._unhealthy.labels(host, model, problem).set(1)

    def quotes(self, days_left: Mapping[tuple[int, str], float]) -> None:
        self._quote_days.clear()
        for (cluster_id, model), days in days_left.items():
            self._quote_days.labels(str(cluster_id), model).set(days)

    def refused_payers(self, count: int, problem: str | None) -> None:
        self._refused_payers.clear()
        self._refused_payers.labels(problem or "").set(count)

    def refused(self, reason: str) -> None:
        self._refused.labels(reason).inc()

    def payment_checked(self, seconds: float) -> None:
        self._seconds.observe(seconds)

    def locked(self, number: int, usd6_by_state: Mapping[str, int]) -> None:
        """Set the number of locked channels, and the amount locked in each state."""
        self._locks.set(number)
        for state, amount_usd6 in usd6_by_state.items():
            self._locked.labels(state).set(amount_usd6)

    def paid(self, purpose: str, gas: int, wei: int) -> None:
        self._gas.labels(purpose).observe(gas)
        self._cost.labels(purpose).observe(wei)
