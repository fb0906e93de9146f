"""Opens a machine to the lessees of its GPUs."""
