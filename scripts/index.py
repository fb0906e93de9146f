"""`ape run index`, the old spelling of `rackstream lease price-index`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("index")
