"""Reads users' tables from CSV, Excel and JSON Lines files."""
