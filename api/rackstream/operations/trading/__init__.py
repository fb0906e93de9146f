"""Trades of shares, signed with the accounts of ape."""
