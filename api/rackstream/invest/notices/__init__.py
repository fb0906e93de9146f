"""Tells investors about the risks and deadlines that concern a cluster or their wallet."""
