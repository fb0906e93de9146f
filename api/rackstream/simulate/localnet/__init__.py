"""The chain, accounts, services and customers that all local systems share."""
