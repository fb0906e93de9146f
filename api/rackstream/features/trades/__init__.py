"""Holders buy and sell shares."""
