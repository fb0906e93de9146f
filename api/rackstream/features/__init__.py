"""What people do with the contracts: one folder for each feature. See README.md."""
