"""Checks what the contracts, reporters and gateways claim, by recomputing it."""
