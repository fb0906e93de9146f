"""A cluster's shares: who may hold them, pledges, freezes and legal orders."""
