"""Provides recorded and synthetic traces of GPU activity and of inference requests."""
