"""Serves the web pages, which show clusters and portfolios as read from the chain."""
