"""GPU attestation: issues challenges, checks the chips' proofs, and decides which GPUs count."""
