"""Keep a whole local system running until Ctrl-C."""

from rackstream.simulate.up.command import cli

__all__ = ["cli"]
