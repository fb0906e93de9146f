"""Handles loans for a cluster's hardware, and changes that need several parties' consent."""
