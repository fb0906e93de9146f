"""The revenue ledger: what a cluster earned when, and up to when that is complete."""
