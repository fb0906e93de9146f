"""Handles loans to holders, with their shares as collateral."""
