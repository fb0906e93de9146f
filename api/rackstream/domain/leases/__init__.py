"""Models GPU leases, including the assignment of GPUs to lessees and undelivered GPU time."""
