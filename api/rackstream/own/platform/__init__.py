"""Handles the platform's deployment, roles and pauses, and the errors that all contracts share."""
