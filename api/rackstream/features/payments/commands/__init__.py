"""Defines the commands `rackstream payment` and `rackstream model`."""

from rackstream.features.payments.commands.models import model
from rackstream.features.payments.commands.payments import payment

__all__ = ["model", "payment"]
