"""The expected return of a cluster's shares, and the sources of its income."""
