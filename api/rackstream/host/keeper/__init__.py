"""Runs the keeper, which sends routine transactions that anybody may send, such as
distributions."""
