"""Show the price of a GPU-hour: the median of new leases."""

from rackstream.operations.commands.index import cli

__all__ = ["cli"]
