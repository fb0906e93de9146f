"""Simulates customers who lease GPUs and pay for inference."""
