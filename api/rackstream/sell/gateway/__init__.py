"""Implements the gateway, which sells inference on the clusters and collects the payments."""
