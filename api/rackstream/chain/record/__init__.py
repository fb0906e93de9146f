"""Verifies deployment records, adds contracts to them, and finds their releases."""
