"""The command `rackstream`: its command groups, the older command names, and the console."""
