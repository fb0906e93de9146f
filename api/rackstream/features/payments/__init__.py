"""Payments for inference."""
