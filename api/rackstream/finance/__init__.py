"""Pays for GPUs: offerings, loans, and the votes and auctions that govern them."""
