"""Defines the commands `share`, `investor`, `application`, `pledge` and `legal-order`."""

from rackstream.features.shares.commands.applications import application
from rackstream.features.shares.commands.investors import investor
from rackstream.features.shares.commands.orders import legal_order
from rackstream.features.shares.commands.pledges import pledge
from rackstream.features.shares.commands.shares import share

__all__ = ["application", "investor", "legal_order", "pledge", "share"]
