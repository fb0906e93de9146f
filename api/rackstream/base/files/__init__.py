"""Reads the files that users write, and writes ours safely."""
