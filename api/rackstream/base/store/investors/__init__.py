"""Stores investors' applications for admission, and the gas fees paid on investors' behalf."""
