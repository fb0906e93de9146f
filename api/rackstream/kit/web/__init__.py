"""Provides the building blocks for the features' pages, wallet routes and REST routes."""
