"""The daily instalments of contract release 0.9.0."""
