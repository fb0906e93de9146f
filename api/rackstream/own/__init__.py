"""Clusters, their shares, and the income that streams to the holders."""
