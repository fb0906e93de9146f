"""Offerings of shares that pay for hardware."""
