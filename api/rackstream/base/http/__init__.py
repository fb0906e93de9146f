"""HTTP clients: their limits, proxies and certificates."""
