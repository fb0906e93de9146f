"""Lets holders buy and sell shares."""
