"""Handles the holders’ votes: delegations, proposals, and their results."""
