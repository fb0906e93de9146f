"""Provides what all commands share: options, the chain connection, confirmation and output."""
