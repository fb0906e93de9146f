"""Defines the legacy commands `rackstream run NAME` and `ape run NAME`, grouped by feature."""
