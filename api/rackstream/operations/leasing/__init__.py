"""Offering, renting and settling GPUs."""
