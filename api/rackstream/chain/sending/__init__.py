"""Sends whole plans, and guards against sending the same thing twice."""
