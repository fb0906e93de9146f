"""Shortcuts of a local chain with test money: admission, dollars, time and simulated hours."""
