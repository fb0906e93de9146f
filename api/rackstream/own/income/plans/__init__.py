"""Plans payments to a cluster, their distribution, and claims."""
