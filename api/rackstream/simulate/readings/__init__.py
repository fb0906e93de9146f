"""`POST /v1/readings`: the local oracle's endpoint for uptime and utilisation."""
