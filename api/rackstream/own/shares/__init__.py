"""Handles who may hold a cluster's shares, as well as pledges, freezes and legal orders."""
