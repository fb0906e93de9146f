"""Provides access to the chain's nodes, contracts and events, and to deployment records."""
