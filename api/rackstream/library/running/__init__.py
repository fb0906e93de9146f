"""Runs a command's function as a library call, and pauses an order at its confirmation."""
