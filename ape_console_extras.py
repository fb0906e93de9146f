"""Rackstream's verbs for `ape console`. `help()` lists them."""

from rackstream.console.extras import ape_init_extras

__all__ = ["ape_init_extras"]
