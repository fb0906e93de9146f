"""Provides the building blocks for every feature's commands, web pages and keeper tasks."""
