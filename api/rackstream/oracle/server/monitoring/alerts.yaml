# Rule file for Prometheus. The runbook is in ../README.md.
groups:
  - name: rackstream-reporters
    rules:
      - alert: RackstreamReporterDown
        expr: >-
          up{job="rackstream-reporter"} == 0 or absent(rackstream_ready)
        for: 5m
        labels: {severity: page}
        annotations:
          summary: A reporter does not respond
          runbook: api/rackstream/oracle/server/README.md#rackstreamreporterdown
      - alert: RackstreamNotReady
        expr: >-
          rackstream_failing == 1 or (rackstream_ready == 0 unless on (instance) rackstream_failing == 1)
        for: 5m
        labels: {severity: page}
        annotations:
          summary: A reporter runs but cannot work
          runbook: api/rackstream/oracle/server/README.md#rackstreamnotready
      - alert: RackstreamReportLate
        expr: >-
          max by (cluster) (rackstream_report_age_seconds) > 4500
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: A cluster's report is more than 15 minutes late
          runbook: api/rackstream/oracle/server/README.md#rackstreamreportlate
      - alert: RackstreamReportStale
        expr: >-
          max by (cluster) (rackstream_report_age_seconds) > 10800
        for: 1m
        labels: {severity: page}
        annotations:
          summary: A cluster's last reported epoch ended three hours ago
          runbook: api/rackstream/oracle/server/README.md#rackstreamreportstale
      - alert: RackstreamNoQuorum
        expr: >-
          sum by (instance) (increase(rackstream_agreements_total{outcome="none"}[10m])) > 5
        for: 5m
        labels: {severity: page}
        annotations:
          summary: Proposals get no quorum
          runbook: api/rackstream/oracle/server/README.md#rackstreamnoquorum
      - alert: RackstreamReportersDisagree
        expr: >-
          sum by (peer, reason)
          (increase(rackstream_disagreements_total{reason=~"differs|other-rules|omitted|signed-another|bad-signature"}[1h]))
          > 0
        labels: {severity: page}
        annotations:
          summary: Two reporters compute different metrics
          runbook: api/rackstream/oracle/server/README.md#rackstreamreportersdisagree
      - alert: RackstreamRulesDiffer
        expr: >-
          min by (peer) (rackstream_peer_rules_agree) == 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: Two reporters use different versions of the rules, now or after a switch-over
          runbook: api/rackstream/oracle/server/README.md#rackstreamrulesdiffer
      - alert: RackstreamEquivocation
        expr: >-
          sum by (reporter) (increase(rackstream_equivocations_total[1h])) > 0
        labels: {severity: page}
        annotations:
          summary: A reporter signed two different reports of a cluster
          runbook: api/rackstream/oracle/server/README.md#rackstreamequivocation
      - alert: RackstreamPeerAway
        expr: >-
          sum by (peer) (increase(rackstream_disagreements_total{reason="peer-unavailable"}[6h])) >
          1
        labels: {severity: ticket}
        annotations:
          summary: A peer does not answer proposals
          runbook: api/rackstream/oracle/server/README.md#rackstreampeeraway
      - alert: RackstreamFiguresNotFinal
        expr: >-
          max by (cluster) (rackstream_final_overdue_seconds) > 300
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: Metrics are not finalized after their dispute window
          runbook: api/rackstream/oracle/server/README.md#rackstreamfiguresnotfinal
      - alert: RackstreamFiguresDisputed
        expr: >-
          max by (cluster) (rackstream_held_epochs) > 0
        labels: {severity: ticket}
        annotations:
          summary: A cluster's metrics are disputed
          runbook: api/rackstream/oracle/server/README.md#rackstreamfiguresdisputed
      - alert: RackstreamBalanceLow
        expr: >-
          rackstream_balance_days < 3
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: A reporter's ETH lasts for less than three days
          runbook: api/rackstream/oracle/server/README.md#rackstreambalancelow
      - alert: RackstreamSignerAway
        expr: >-
          rackstream_signer_usable == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: A reporter's signer does not sign
          runbook: api/rackstream/oracle/server/README.md#rackstreamsigneraway
      - alert: RackstreamGasTooDear
        expr: >-
          rackstream_base_fee_wei > rackstream_max_fee_wei
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: The gas price is above the limit
          runbook: api/rackstream/oracle/server/README.md#rackstreamgastoodear
      - alert: RackstreamTransactionStuck
        expr: >-
          rackstream_nonce_gap > 0 and on (instance)
          (increase(rackstream_transactions_total{event="replaced"}[15m]) > 2 or
          rackstream_base_fee_wei > rackstream_max_fee_wei)
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: A transaction is stuck
          runbook: api/rackstream/oracle/server/README.md#rackstreamtransactionstuck
      - alert: RackstreamTransactionReverted
        expr: >-
          increase(rackstream_transactions_total{event="reverted"}[1h]) > 0
        labels: {severity: ticket}
        annotations:
          summary: A transaction was reverted
          runbook: api/rackstream/oracle/server/README.md#rackstreamtransactionreverted
      - alert: RackstreamBatchesRefused
        expr: >-
          sum by (instance, outcome)
          (rate(rackstream_batches_total{outcome!~"stored|duplicate|not-measured-yet"}[15m])) >
          ignoring (outcome) group_left () (0.05 * sum by (instance) (rate(rackstream_batches_total[15m])))
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: A reporter rejects batches from agents
          runbook: api/rackstream/oracle/server/README.md#rackstreambatchesrefused
      - alert: RackstreamAgentsSilent
        expr: >-
          max by (job) (rate(rackstream_samples_total[65m])) == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: No agent sends samples to any reporter
          runbook: api/rackstream/oracle/server/README.md#rackstreamagentssilent
      - alert: RackstreamClusterSilent
        expr: >-
          max by (cluster) (rackstream_uptime_ratio) == 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "Cluster {{ $labels.cluster }} had no uptime in its last reported hour"
          runbook: api/rackstream/oracle/server/README.md#rackstreamclustersilent
      - alert: RackstreamArchiveFailing
        expr: >-
          increase(rackstream_archive_failures_total[1h]) > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: "{{ $labels.instance }} cannot write or read its archive"
          runbook: api/rackstream/oracle/server/README.md#rackstreamarchivefailing
      - alert: RackstreamNodeUnusable
        expr: >-
          rackstream_node_usable == 0
        for: 10m
        labels: {severity: ticket}
        annotations:
          summary: A node of the chain is not usable
          runbook: api/rackstream/oracle/server/README.md#rackstreamnodeunusable
      - alert: RackstreamChainStandsStill
        expr: >-
          changes(rackstream_block_number[10m]) == 0
        for: 10m
        labels: {severity: page}
        annotations:
          summary: A reporter sees no new blocks
          runbook: api/rackstream/oracle/server/README.md#rackstreamchainstandsstill
      - alert: RackstreamLoopCrashed
        expr: >-
          increase(rackstream_loop_crashes_total[15m]) > 0
        labels: {severity: ticket}
        annotations:
          summary: A loop of a reporter crashed and was restarted
          runbook: api/rackstream/oracle/server/README.md#rackstreamloopcrashed
