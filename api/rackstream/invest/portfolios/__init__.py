"""Measures a portfolio's concentration, spreads purchases over clusters, and converts
currencies."""
