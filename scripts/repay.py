"""Repay a cluster's loan from one's own money."""

from rackstream.operations.commands.repay import cli

__all__ = ["cli"]
