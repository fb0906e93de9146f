"""What a cluster's GPUs and nodes are doing, for the pages of that cluster."""
