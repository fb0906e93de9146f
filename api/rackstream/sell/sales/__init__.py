"""What a cluster's GPUs sell: requests, tokens and dollars by day and model."""
