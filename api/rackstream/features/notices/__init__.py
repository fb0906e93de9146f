"""What investors must know about a cluster or their wallet, and by when."""
