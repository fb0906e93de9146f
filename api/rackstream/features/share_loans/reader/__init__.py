"""Reads offers of loans, loans, and hints at a share's value."""
