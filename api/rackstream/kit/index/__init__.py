"""Indexes past events, and the state derived from them, for the web pages."""
