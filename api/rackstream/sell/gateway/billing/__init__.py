"""Charges for requests, and issues their receipts."""
