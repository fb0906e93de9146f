"""Handles offerings, which sell shares to pay for hardware."""
