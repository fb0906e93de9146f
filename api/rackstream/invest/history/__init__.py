"""Shows a cluster's track record: its income, work, rent and debt by month, and its outages."""
