"""Sends requests to model servers, and meters their usage."""
