"""Stores the GPU samples and attestation proofs that a reporter receives."""
