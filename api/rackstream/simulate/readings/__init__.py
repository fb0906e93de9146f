"""The local oracle's endpoints for readings: `POST /v1/readings` and `/v1/history`."""
