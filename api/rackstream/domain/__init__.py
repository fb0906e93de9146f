"""Defines the rules that all participants must compute identically, without I/O, clock or
floats."""
