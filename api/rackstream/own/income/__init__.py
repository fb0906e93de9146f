"""Handles a cluster's income, from the payment to the holders' claims."""
