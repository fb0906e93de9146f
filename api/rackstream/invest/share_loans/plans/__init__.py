"""Plans the transactions of lenders, borrowers and buyers of collateral."""
