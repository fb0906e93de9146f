"""Puts contracts, clusters and offers on an empty local chain, using the commands' own code."""
