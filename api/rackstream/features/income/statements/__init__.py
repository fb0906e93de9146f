"""Reads statements of income from outside."""
