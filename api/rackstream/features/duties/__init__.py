"""Tells the holders of offices what waits for them, as notices."""
