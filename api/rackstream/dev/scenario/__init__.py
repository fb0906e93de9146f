"""Years of a cluster's life on a local chain."""
