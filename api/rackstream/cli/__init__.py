"""Defines the command `rackstream`, with its command groups, older command names and console."""
