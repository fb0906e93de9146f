"""Reads clusters at a final block, and computes their figures."""
