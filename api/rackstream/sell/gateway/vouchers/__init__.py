"""Charges payment channels for requests that are paid by voucher or API key."""
