"""Handles reporters, their metrics and bonds, and disputes about the metrics."""
