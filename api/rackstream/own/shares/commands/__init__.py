"""Defines the commands `share`, `investor`, `application`, `pledge` and `legal-order`."""

from rackstream.own.shares.commands.applications import application
from rackstream.own.shares.commands.investors import investor
from rackstream.own.shares.commands.orders import legal_order
from rackstream.own.shares.commands.pledges import pledge
from rackstream.own.shares.commands.shares import share

__all__ = ["application", "investor", "legal_order", "pledge", "share"]
