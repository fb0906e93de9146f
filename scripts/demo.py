"""Tokenise, measure and pay a GPU cluster on this machine."""

from rackstream.simulate.demo.command import cli

__all__ = ["cli"]
