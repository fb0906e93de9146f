"""A reporter: collects GPU samples, agrees on metrics with its peers, posts them on chain."""
