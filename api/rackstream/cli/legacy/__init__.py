"""The old spellings: `rackstream run NAME` and `ape run NAME`. One module for each feature."""
