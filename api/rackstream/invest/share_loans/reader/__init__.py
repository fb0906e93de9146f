"""Reads loan offers, loans, and estimates of a share's value."""
