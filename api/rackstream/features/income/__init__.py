"""A cluster's income, from payment to claim."""
