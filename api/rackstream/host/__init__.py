"""Runs the services that span features, and a party's machine."""
