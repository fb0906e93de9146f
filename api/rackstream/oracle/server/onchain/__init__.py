"""Reads the chain's state, posts reports and finalizes metrics."""
