"""Holders borrow against their shares."""
