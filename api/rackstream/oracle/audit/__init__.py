"""Traces payments and audits revenue from chain events."""
