"""Handles payments for inference."""
