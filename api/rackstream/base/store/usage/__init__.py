"""Reads a gateway's receipts: the spending of each customer, and the sales of each cluster."""
