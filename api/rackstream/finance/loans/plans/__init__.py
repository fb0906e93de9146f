"""Plans the transactions of lenders and of a cluster's parties."""
