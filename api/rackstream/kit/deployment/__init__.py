"""Deploys the contracts, and writes the deployment record."""
