"""Runs one gateway as several processes that share an account."""
