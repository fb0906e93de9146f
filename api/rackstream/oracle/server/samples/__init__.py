"""Accepts signed samples and computes metrics from them."""
