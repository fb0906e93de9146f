"""Electricity at hourly prices, and curtailments: hours in which GPUs stop to relieve the grid."""
