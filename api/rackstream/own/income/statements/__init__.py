"""Parses statements of income that a cluster earned outside the platform."""
