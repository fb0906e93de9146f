"""What a cluster's shares will return, and who pays the cluster."""
