"""Provides the Python library for investors, lenders and deployment scripts."""
