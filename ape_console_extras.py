"""Rackstream's verbs for `ape console`. Copy this file to get them in a project of your own."""

from rackstream.console.extras import ape_init_extras

__all__ = ["ape_init_extras"]
