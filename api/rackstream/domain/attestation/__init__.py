"""Proofs that a GPU exists. Its chip signs a report, using a key that NVIDIA has certified."""
