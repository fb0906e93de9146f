"""Lets AI assistants buy inference through the Model Context Protocol."""
