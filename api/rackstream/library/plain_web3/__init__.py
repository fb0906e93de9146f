"""The `Web3` that the library hands to programs."""
