"""Reads offerings, their terms, and the calls that wait for consents."""
