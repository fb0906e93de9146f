# Prometheus loads this as a rule file. What each alert means and what to do: README.md.
groups:
  - name: rackstream-keeper
    rules:
      - alert: RackstreamIncomeNotDistributed
        expr: >-
          time() - max by (cluster) (rackstream_keeper_distributed_at_seconds) > 86400
          and max by (cluster) (rackstream_keeper_undistributed_usd6) > 5000000
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: Nobody has distributed a cluster's income for a day
          runbook: api/rackstream/host/keeper/README.md#rackstreamincomenotdistributed
      - alert: RackstreamPaymentsStuck
        expr: max by (cluster) (rackstream_keeper_stuck_usd6) > 5000000
        for: 1d
        labels: {severity: ticket}
        annotations:
          summary: Payments have not reached a cluster for a day
          runbook: api/rackstream/host/keeper/README.md#rackstreampaymentsstuck
      - alert: RackstreamLoanLate
        expr: max by (cluster, loan) (rackstream_keeper_loan_late_seconds) >= 2592000
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: An instalment of a cluster's loan is missing
          runbook: api/rackstream/host/keeper/README.md#rackstreamloanlate
      - alert: RackstreamDebtServiceCoverageLow
        expr: >-
          min by (cluster) (rackstream_keeper_debt_service_coverage)
          < on () group_left () max(rackstream_keeper_least_debt_service_coverage)
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: A cluster earns too little for its debt service
          runbook: api/rackstream/host/keeper/README.md#rackstreamdebtservicecoveragelow
      - alert: RackstreamNoticeRunning
        expr: max by (cluster, call) (rackstream_keeper_notice_ends_at_seconds) > time()
        labels: {severity: ticket}
        annotations:
          summary: A cluster's parties have agreed to a call that anybody can make after its notice
          runbook: api/rackstream/host/keeper/README.md#rackstreamnoticerunning
      - alert: RackstreamPayeeChangePending
        expr: max by (cluster) (rackstream_keeper_payee_change_pending) > 0
        labels: {severity: ticket}
        annotations:
          summary: A cluster's supplier is being replaced, and can still be paid
          runbook: api/rackstream/host/keeper/README.md#rackstreampayeechangepending
      - alert: RackstreamProposalOpen
        expr: max by (cluster) (rackstream_keeper_open_proposals) > 0
        labels: {severity: ticket}
        annotations:
          summary: A cluster's holders are asked to vote
          runbook: api/rackstream/host/keeper/README.md#rackstreamproposalopen
      - alert: RackstreamAuctionRunning
        expr: max by (cluster) (rackstream_keeper_auction_ends_at_seconds) > 0
        labels: {severity: ticket}
        annotations:
          summary: A cluster is being sold by auction
          runbook: api/rackstream/host/keeper/README.md#rackstreamauctionrunning
      - alert: RackstreamAuctionHeld
        expr: max by (cluster) (rackstream_keeper_auction_held) > 0
        labels: {severity: ticket}
        annotations:
          summary: The keeper does not close an auction, but anybody else can
          runbook: api/rackstream/host/keeper/README.md#rackstreamauctionheld
      - alert: RackstreamObjectionDue
        expr: max by (cluster) (rackstream_keeper_objections_due) > 0
        labels: {severity: ticket}
        annotations:
          summary: A cluster's holders must object to a sale, or renew an objection
          runbook: api/rackstream/host/keeper/README.md#rackstreamobjectiondue
      - alert: RackstreamLeaseNotSettled
        expr: max by (cluster) (rackstream_keeper_lease_unsettled_hours) > 8 * 24
        labels: {severity: ticket}
        annotations:
          summary: A lease has not been settled for eight days, and loses refunds after fourteen
          runbook: api/rackstream/host/keeper/README.md#rackstreamleasenotsettled
      - alert: RackstreamAcceptanceAtRisk
        expr: max by (cluster) (rackstream_keeper_acceptance_at_risk) > 0
        labels: {severity: ticket}
        annotations:
          summary: A dispute can delay a cluster's acceptance test beyond its delivery date
          runbook: api/rackstream/host/keeper/README.md#rackstreamacceptanceatrisk
      - alert: RackstreamLoanAgentLost
        expr: max by (cluster, loan) (rackstream_keeper_loan_agent_lost) > 0
        labels: {severity: ticket}
        annotations:
          summary: A lost wallet still acts for the lenders of a loan
          runbook: api/rackstream/host/keeper/README.md#rackstreamloanagentlost
      - alert: RackstreamSpecsUnapplied
        expr: max by (cluster) (rackstream_keeper_unapplied_specs) >= 20
        labels: {severity: ticket}
        annotations:
          summary: A cluster's unapplied specifications make its distributions expensive
          runbook: api/rackstream/host/keeper/README.md#rackstreamspecsunapplied
      - alert: RackstreamShareLoanCalled
        expr: max by (cluster, borrower) (rackstream_keeper_share_loan_notice_ends_at_seconds) > 0
        labels: {severity: ticket}
        annotations:
          summary: A loan against shares was called, and its shares are sold unless it is repaid
          runbook: api/rackstream/host/keeper/README.md#rackstreamshareloancalled
      - alert: RackstreamKeeperDeadlineAtRisk
        expr: rackstream_keeper_deadlines_at_risk > 0
        labels: {severity: page}
        annotations:
          summary: A keeper cannot issue an offering's shares in time
          runbook: api/rackstream/host/keeper/README.md#rackstreamkeeperdeadlineatrisk
      - alert: RackstreamKeeperBudgetUsedUp
        expr: >-
          rackstream_keeper_spent_day_wei >= rackstream_keeper_budget_day_wei
          and rackstream_keeper_budget_day_wei > 0
        for: 1h
        labels: {severity: ticket}
        annotations:
          summary: A keeper has spent its daily budget
          runbook: api/rackstream/host/keeper/README.md#rackstreamkeeperbudgetusedup
      - alert: RackstreamKeeperBalanceLow
        expr: rackstream_keeper_balance_days < 3
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: A keeper's ETH lasts for less than three days
          runbook: api/rackstream/host/keeper/README.md#rackstreamkeeperbalancelow
      - alert: RackstreamKeeperDown
        expr: up{job="rackstream-keeper"} == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: A keeper does not respond
          runbook: api/rackstream/host/keeper/README.md#rackstreamkeeperdown
      - alert: RackstreamKeeperNotReady
        expr: rackstream_keeper_failing == 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: A keeper runs but cannot work
          runbook: api/rackstream/host/keeper/README.md#rackstreamkeepernotready
