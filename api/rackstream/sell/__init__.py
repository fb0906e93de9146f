"""Sells what GPUs do: inference, leases and prepaid capacity."""
