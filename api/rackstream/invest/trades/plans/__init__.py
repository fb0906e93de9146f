"""Plans the transactions that post, take and cancel offers of shares."""
