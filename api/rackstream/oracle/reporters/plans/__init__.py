"""Plans the transactions that manage reporters and disputes."""
