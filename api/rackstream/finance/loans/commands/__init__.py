"""Defines the commands `rackstream loan` and `rackstream consent`."""

from rackstream.finance.loans.commands.consents import consent, send_consent
from rackstream.finance.loans.commands.loans import loan

__all__ = ["consent", "loan", "send_consent"]
