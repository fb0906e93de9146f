"""The chain data that reporters and the audit need to judge the proofs of chips."""
