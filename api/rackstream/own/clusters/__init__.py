"""Handles the registration, specification and life cycle of GPU clusters."""
