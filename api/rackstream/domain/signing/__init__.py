"""Implements hashes, Merkle trees, EIP-712 messages and signatures, with their JSON encoding."""
