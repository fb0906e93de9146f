"""Reporters, their figures, bonds and disputes."""
