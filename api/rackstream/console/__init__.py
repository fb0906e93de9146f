"""Provides the interactive console for investors, which is built on the Python library."""
