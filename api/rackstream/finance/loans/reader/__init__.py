"""Reads a cluster's loans."""
