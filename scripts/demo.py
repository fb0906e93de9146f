"""Tokenise, measure and pay a GPU cluster on this machine."""

from rackstream.dev.demo.command import cli

__all__ = ["cli"]
