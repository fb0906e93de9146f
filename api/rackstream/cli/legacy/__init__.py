"""The legacy commands ("old spellings"): `rackstream run NAME` and `ape run NAME`, by feature."""
