"""The return that each holder and lender of a cluster has earned."""
