"""Deployment of the contracts and its record."""
