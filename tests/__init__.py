"""Everything that `make test-all` runs."""
