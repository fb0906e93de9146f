"""The layers of `ChainClient` that read a chain's state and its events."""
