"""Measures GPUs: agents sample them, reporters agree on each hour, and anybody can audit."""
