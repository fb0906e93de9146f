"""Scans the chain once for a platform's past events, and keeps them on disk."""
