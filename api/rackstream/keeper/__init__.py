"""Sends the transactions that fall due and need no role, above all distributions of income."""
