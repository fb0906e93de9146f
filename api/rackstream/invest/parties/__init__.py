"""The parties behind a cluster: its officers' self-descriptions, and its operator's record."""
