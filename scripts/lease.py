"""Offer, rent and settle GPUs."""

from rackstream.operations.commands.lease import cli

__all__ = ["cli"]
