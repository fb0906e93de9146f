"""Accepts payments through the `exact` scheme of the x402 protocol."""
