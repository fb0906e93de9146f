"""Provides the code that all servers share."""
