"""Leases of GPUs: who has which GPU, and what was not delivered."""
