"""`rackstream new`: writes an ape project that depends on Rackstream."""
