"""Prepares the content of conversations for model servers."""
