"""Loans to holders, with their shares as collateral."""
