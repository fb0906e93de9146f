"""Customers rent GPUs by the hour."""
