"""What the features' pages, wallet routes and REST routes are built from."""
