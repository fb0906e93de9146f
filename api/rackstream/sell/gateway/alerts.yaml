# Rule file for Prometheus. The runbook is in README.md.
groups:
  - name: rackstream-gateway
    rules:
      - alert: RackstreamGatewayBalanceLow
        expr: rackstream_gateway_balance_days < 3
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: A gateway's ETH lasts for less than three days
          runbook: api/rackstream/sell/gateway/README.md#rackstreamgatewaybalancelow
      - alert: RackstreamGatewayDown
        expr: up{job="rackstream-gateway"} == 0
        for: 5m
        labels: {severity: page}
        annotations:
          summary: A gateway does not respond
          runbook: api/rackstream/sell/gateway/README.md#rackstreamgatewaydown
      - alert: RackstreamGatewayNotReady
        expr: rackstream_gateway_failing == 1
        for: 5m
        labels: {severity: page}
        annotations:
          summary: A gateway runs but cannot work
          runbook: api/rackstream/sell/gateway/README.md#rackstreamgatewaynotready
      - alert: RackstreamModelServerDown
        expr: rackstream_gateway_server_up == 0
        for: 2m
        labels: {severity: page}
        annotations:
          summary: A model server is dead or frozen, and earns nothing
          runbook: api/rackstream/sell/gateway/README.md#rackstreammodelserverdown
      - alert: RackstreamModelUnhealthy
        expr: rackstream_gateway_model_unhealthy == 1
        for: 2m
        labels: {severity: page}
        annotations:
          summary: A model has vanished or keeps failing, and earns nothing
          runbook: api/rackstream/sell/gateway/README.md#rackstreammodelunhealthy
      - alert: RackstreamQuoteExpires
        expr: rackstream_gateway_quote_days < 14
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: A model's price expires within two weeks, which ends its sales
          runbook: api/rackstream/sell/gateway/README.md#rackstreamquoteexpires
      - alert: RackstreamRefusedPayersDamaged
        expr: rackstream_gateway_refused_payers{problem!=""}
        for: 2m
        labels: {severity: page}
        annotations:
          summary: The file of refused payers is damaged, so new entries are served
          runbook: api/rackstream/sell/gateway/README.md#rackstreamrefusedpayersdamaged
      - alert: RackstreamChargesNotCollected
        expr: min_over_time(rackstream_gateway_uncollected_usd6[1d]) > 10000000 and increase(rackstream_gateway_collected_usd6_total[1d]) == 0
        labels: {severity: ticket}
        annotations:
          summary: A gateway is owed more than ten dollars, and has collected nothing for a day
          runbook: api/rackstream/sell/gateway/README.md#rackstreamchargesnotcollected
