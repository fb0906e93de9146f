"""Defines the commands `rackstream payment` and `rackstream model`."""

from rackstream.sell.payments.commands.models import model
from rackstream.sell.payments.commands.payments import payment

__all__ = ["model", "payment"]
