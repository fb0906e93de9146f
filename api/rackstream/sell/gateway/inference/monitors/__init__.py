"""Follows the state of clusters, leases, servers and models in the background."""
