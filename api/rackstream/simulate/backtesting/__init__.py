"""Computes what a cluster would have paid its holders, from its own monitoring."""
