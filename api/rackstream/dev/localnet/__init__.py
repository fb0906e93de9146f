"""Runs the whole system on one machine: chain, database, services and customers."""
