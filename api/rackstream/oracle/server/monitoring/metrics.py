"""The metrics that a reporter exports to Prometheus."""

from collections.abc import Collection, Mapping

from prometheus_client import Gauge

from rackstream.domain.telemetry.figures import ClusterFigures
from rackstream.kit.service.metrics import SendingMetrics

# The buckets follow the wait for agents (120 s), the rounds (60 s) and the alert (3 hours).
_EPOCH_SECONDS = (10, 30, 60, 120, 150, 180, 240, 300, 600, 1_800, 3_600, 10_800, 86_400)


class Metrics(SendingMetrics):
    def __init__(self) -> None:
        super().__init__("rackstream")
        self._declare_samples()
        self._declare_agreements()
        self._declare_clusters()
        self._declare_chain()
        self.ready = self._gauge("rackstream_ready", "1 if the reporter is ready to work.")

    def _declare_samples(self) -> None:
        self._batches = self._counter(
            "rackstream_batches_total",
            "Batches received from agents, by outcome: stored, duplicate or the error code.",
            "outcome",
        )
        self._samples = self._counter("rackstream_samples_total", "Samples stored.")
        self._archive_failures = self._counter(
            "rackstream_archive_failures_total", "Failed attempts to write or read the archive."
        )

    def _declare_agreements(self) -> None:
        self.proposals = self._counter(
            "rackstream_proposals_total",
            "Proposals received from peers, by answer: signed or the reason for the refusal.",
            "answer",
        )
        self._agreements = self._counter(
            "rackstream_agreements_total", "Own proposals, by outcome: quorum or none.", "outcome"
        )
        self._agreement_seconds = self._histogram(
            "rackstream_agreement_seconds",
            "Seconds from the start of a proposal to its quorum.",
            (0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30),
        )
        self._disagreements = self._counter(
            "rackstream_disagreements_total",
            "Proposals of this reporter or a peer that the other one did not sign, by reason.",
            "peer",
            "reason",
        )
        self._peer_rules = self._gauge(
            "rackstream_peer_rules_agree",
            "1 if a peer uses the same version of the rules as this reporter, now and after each"
            " planned switch-over.",
            "peer",
        )
        self.equivocations = self._counter(
            "rackstream_equivocations_total",
            "Reports that contradict another one that the same reporter signed in the same round.",
            "reporter",
        )
        self._to_quorum = self._histogram(
            "rackstream_epoch_to_quorum_seconds",
            "Seconds from an epoch's end to the quorum for its report; own proposals only.",
            _EPOCH_SECONDS,
        )
        self.to_chain = self._histogram(
            "rackstream_epoch_to_chain_seconds",
            "Seconds from an epoch's end to the block with its report; all reports.",
            _EPOCH_SECONDS,
        )
        # Start the series at 0: `rate` and `increase` miss the first event of a new series.
        for outcome in ("quorum", "none"):
            self._agreements.labels(outcome)

    def _declare_clusters(self) -> None:
        self._age = self._gauge(
            "rackstream_report_age_seconds",
            "Seconds since the end of a cluster's newest epoch on chain.",
            "cluster",
        )
        self._uptime = self._gauge(
            "rackstream_uptime_ratio",
            "The share of GPU time that was available in a cluster's newest epoch on chain.",
            "cluster",
        )
        self._utilisation = self._gauge(
            "rackstream_utilisation_ratio",
            "The share of GPU time that was busy in a cluster's newest epoch on chain.",
            "cluster",
        )
        self._waiting = self._gauge(
            "rackstream_waiting_epochs",
            "A cluster's epochs that are on chain but not final.",
            "cluster",
        )
        self._held = self._gauge(
            "rackstream_held_epochs",
            "A cluster's epochs that cannot become final because of a dispute.",
            "cluster",
        )
        self._overdue = self._gauge(
            "rackstream_final_overdue_seconds",
            "Seconds since the dispute window of a cluster's oldest epoch that is not final ended;"
            " none if the epoch is disputed.",
            "cluster",
        )

    def _declare_chain(self) -> None:
        self._gas = self._summary(
            "rackstream_gas_used",
            "Gas of the mined transactions, by purpose: report or finalize.",
            "purpose",
        )
        self._cost = self._summary(
            "rackstream_gas_cost_wei",
            "Gas cost of the mined transactions, by purpose: report or finalize.",
            "purpose",
        )
        self.max_fee = self._gauge("rackstream_max_fee_wei", "Highest fee per gas that is offered.")
        self.base_fee = self._gauge(
            "rackstream_base_fee_wei", "Base fee per gas of the newest block."
        )
        self.nonce_gap = self._gauge(
            "rackstream_nonce_gap",
            "The transmitting account's pending transactions, as the node reports them.",
        )
        self.counted = self._gauge(
            "rackstream_counted_epoch", "A cluster's newest epoch on chain.", "cluster"
        )
        self.block = self._gauge("rackstream_block_number", "Newest block seen.")
        self.nodes = self._gauge(
            "rackstream_node_usable",
            "1 if a node of the chain is usable; numbered from 1 as in RACKSTREAM_ORACLE_RPC_URL.",
            "node",
        )
        self.switches = self._counter("rackstream_node_switches_total", "Switches to another node.")
        self.balance = self._gauge(
            "rackstream_balance_wei", "Balance of the transmitting account, which pays for gas."
        )
        self.signers = self._gauge(
            "rackstream_signer_usable",
            "1 if the signer works, by what it signs: reports or transactions.",
            "signs",
        )

    def expect_peers(self, peers: Collection[str], reasons: Collection[str]) -> None:
        """Create these peers' counters at 0, so that Prometheus notices their first increase."""
        for peer in peers:
            self.equivocations.labels(peer)
            for reason in reasons:
                self._disagreements.labels(peer, reason)

    def batch(self, outcome: str, samples: int = 0, count: int = 1) -> None:
        self._batches.labels(outcome).inc(count)
        self._samples.inc(samples)

    def agreed(self, seconds: float, since_epoch: int) -> None:
        self._agreements.labels("quorum").inc()
        self._agreement_seconds.observe(seconds)
        self._to_quorum.observe(since_epoch)

    def disagreed(self, peer: str, reason: str) -> None:
        self._disagreements.labels(peer, reason).inc()

    def peer_rules(self, agree: Mapping[str, bool]) -> None:
        """Record whether each peer computes metrics by the same rules as this reporter. Remove
        peers that are no longer reporters."""
        _replace(self._peer_rules, agree)

    def not_agreed(self) -> None:
        self._agreements.labels("none").inc()

    def paid(self, purpose: str, gas: int, wei: int) -> None:
        self._gas.labels(purpose).observe(gas)
        self._cost.labels(purpose).observe(wei)

    def ages(self, seconds: Mapping[int, int]) -> None:
        """Set the age of each cluster's report, and remove clusters that are no longer measured."""
        _replace(self._age, seconds)

    def newest_hours(self, hours: Collection[ClusterFigures]) -> None:
        """Set each cluster's uptime and utilisation. A cluster without GPUs has neither."""
        self._uptime.clear()
        self._utilisation.clear()
        for hour in hours:
            if seconds := hour.contracted_gpu_seconds:
                self._uptime.labels(hour.cluster_id).set(hour.available_gpu_seconds / seconds)
                self._utilisation.labels(hour.cluster_id).set(hour.busy_gpu_seconds / seconds)

    def waiting(
        self, epochs: Mapping[int, int], held: Mapping[int, int], overdue: Mapping[int, int]
    ) -> None:
        """Set the gauges of pending, disputed (`held`) and overdue epochs, by cluster. Clusters
        that are not listed are removed. A disputed epoch does not count as overdue."""
        _replace(self._waiting, epochs)
        _replace(self._held, held)
        _replace(self._overdue, overdue)

    def archive_failed(self) -> None:
        self._archive_failures.inc()


def _replace(gauge: Gauge, values: Mapping[int, int] | Mapping[str, bool]) -> None:
    gauge.clear()
    for label, value in values.items():
        gauge.labels(str(label)).set(value)
