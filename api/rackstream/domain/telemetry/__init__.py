"""Defines GPU samples, hourly epochs, and the figures and reports computed from the samples."""
