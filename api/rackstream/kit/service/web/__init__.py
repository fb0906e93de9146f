"""Provides what the HTTP servers share: application setup, error handling, logging and limits."""
