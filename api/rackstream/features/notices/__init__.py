"""Notices that tell investors about risks and deadlines of a cluster or their wallet."""
