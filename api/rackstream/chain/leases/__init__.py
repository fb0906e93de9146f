"""The Leases contract and its events, which reporters and gateways follow."""
