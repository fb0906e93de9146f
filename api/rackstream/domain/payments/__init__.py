"""Defines prices, vouchers, x402 payments and receipts."""
