"""The Python library for investors, lenders and deploy scripts."""
