"""Handles reporters, their figures and bonds, and disputes about the figures."""
