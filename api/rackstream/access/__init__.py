"""Gives lessees SSH access to the machine with their leased GPUs."""
