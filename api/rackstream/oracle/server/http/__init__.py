"""Implements the reporter's HTTP API."""
