"""Reads offerings, their lock-ups, and the calls that wait for consents."""
