"""Settle a cluster's electricity at a supplier's hourly prices, or announce a curtailment."""

from rackstream.operations.commands.power import cli

__all__ = ["cli"]
