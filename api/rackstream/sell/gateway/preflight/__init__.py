"""Implements the checks that `rackstream gateway check` runs before a gateway starts."""
