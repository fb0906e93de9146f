"""Attests GPUs: issues challenges, checks the chips' proofs, and decides which GPUs count."""
