"""The model servers behind a gateway: how they are discovered, and the file that lists them."""
