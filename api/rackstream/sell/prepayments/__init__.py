"""Revenue that is paid in advance, and released to its cluster over its period."""
