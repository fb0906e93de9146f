"""Defines the demo's scenario, the equations that check its results, and its reports."""
