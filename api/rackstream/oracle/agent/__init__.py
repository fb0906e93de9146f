"""Samples GPUs, and sends the signed samples to the reporters."""
