"""Tells the holders of roles what waits for them, as notices."""
