"""Defines the checks that `rackstream gateway check` and `rackstream oracle check` share."""
