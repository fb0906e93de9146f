"""Reporters, disputes of their figures, and checks of their answers."""
