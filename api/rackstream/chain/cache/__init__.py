"""The cache of past events on disk."""
