"""Sets up and runs a party's machine from one file: `rackstream init`, `apply` and `serve`."""
