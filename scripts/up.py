"""Keep a whole local system running until Ctrl-C."""

from rackstream.dev.localnet.command import cli

__all__ = ["cli"]
