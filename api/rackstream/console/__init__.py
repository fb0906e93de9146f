"""The investors' console, built on the library."""
