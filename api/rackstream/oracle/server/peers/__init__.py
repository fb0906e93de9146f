"""Provides the HTTP client for the other reporters, and defines the format of proposals."""
