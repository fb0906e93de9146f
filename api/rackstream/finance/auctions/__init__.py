"""Auctions that sell a whole cluster, by consent or because a loan is in default."""
