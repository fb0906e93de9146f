"""Lend or borrow against a cluster's shares, or buy the shares of a loan."""

from rackstream.operations.commands.share_loan import cli

__all__ = ["cli"]
