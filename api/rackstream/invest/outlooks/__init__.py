"""Shows the expected return of a cluster's shares, and the sources of the cluster's income."""
