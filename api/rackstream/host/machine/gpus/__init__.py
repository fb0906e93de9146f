"""A machine's list of GPUs: its changes, its registration, and its earlier versions."""
