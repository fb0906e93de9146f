"""Leases of GPUs: their assignment to lessees, and undelivered GPU time."""
