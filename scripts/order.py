"""`ape run order`, the old spelling of `rackstream legal-order`."""

from rackstream.cli.legacy.run import old_command

cli = old_command("order")
