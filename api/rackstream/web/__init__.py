"""Web pages that show clusters and portfolios, read from the chain."""
