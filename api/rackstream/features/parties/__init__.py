"""Who is behind a cluster: what its officers say of themselves, and its operator's record."""
