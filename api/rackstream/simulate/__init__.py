"""Runs Rackstream on one machine for trials: the local system, the demo and scenarios."""
