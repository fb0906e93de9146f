"""Loans against shares: their offers, their state, and the transactions of their parties."""
