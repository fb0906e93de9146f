"""List, post, take or cancel offers of a cluster's shares."""

from rackstream.operations.commands.trade import cli

__all__ = ["cli"]
