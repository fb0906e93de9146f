"""Electricity at hourly prices, and GPUs that stop when the grid asks."""
