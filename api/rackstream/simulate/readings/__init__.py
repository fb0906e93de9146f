"""The local oracle's endpoints, `POST /v1/readings` and `/v1/history`, for uptime and utilisation."""
