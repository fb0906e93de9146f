"""Plumbing that knows no contract: files, HTTP, keys, settings, databases and tables."""
