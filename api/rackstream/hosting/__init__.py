"""An operator's machine from one file: `rackstream init`, `apply`, `serve` and their upkeep."""
