"""The two orders behind `create_cluster`: with shares that are issued directly, or sold."""
