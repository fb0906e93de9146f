"""The register of a cluster's holders, and payouts to all of them."""
