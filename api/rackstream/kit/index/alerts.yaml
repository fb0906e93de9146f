# Prometheus loads this as a rule file. What each alert means and what to do: README.md.
groups:
  - name: rackstream-index
    rules:
      - alert: RackstreamIndexDiffers
        expr: rackstream_index_different_accounts > 0
        for: 5m
        labels: {severity: ticket}
        annotations:
          summary: The web pages' history differs from the contracts
          runbook: api/rackstream/kit/index/README.md#rackstreamindexdiffers
      - alert: RackstreamIndexBehind
        expr: rackstream_index_behind_blocks > 100
        for: 15m
        labels: {severity: ticket}
        annotations:
          summary: The web pages' history is behind the chain
          runbook: api/rackstream/kit/index/README.md#rackstreamindexbehind
