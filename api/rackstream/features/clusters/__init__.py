"""Clusters of GPUs: registration, specification and life cycle."""
