"""Lets customers rent GPUs by the hour."""
