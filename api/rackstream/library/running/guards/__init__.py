"""Keeps Ctrl-C and other threads from leaving work half done."""
