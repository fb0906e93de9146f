"""Runs the admission service, which receives applications and admits approved investors."""
