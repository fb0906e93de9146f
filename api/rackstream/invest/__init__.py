"""Judges, trades and holds investments."""
