"""Simulates years of a cluster's life with the real contracts, on a local chain."""
