"""Give back money that an offering paid for hardware."""

from rackstream.operations.commands.give_back import cli

__all__ = ["cli"]
