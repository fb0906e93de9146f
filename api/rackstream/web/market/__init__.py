"""The pages of offers, leases and prices."""
