"""Defines the rules that divide income."""
