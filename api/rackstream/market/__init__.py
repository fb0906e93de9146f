"""Offers of shares, leases of GPUs and their prices, read from the contracts."""
